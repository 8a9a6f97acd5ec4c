# The bench client. test/bench/run builds and drives it; nothing here is a timed test.
add_executable(bench_client
  client/churn.cpp client/connection.cpp client/consume.cpp client/crowd.cpp client/decrypt.cpp client/fail.cpp client/huge.cpp
  client/latency.cpp client/main.cpp client/options.cpp client/lockstep.cpp client/paced.cpp client/publish.cpp
  client/bare_proxy.cpp client/offload.cpp client/restore.cpp client/stopwatch.cpp client/wire.cpp)
target_link_libraries(bench_client PRIVATE bellhop_daemon bellhop_options CLI11::CLI11 OpenSSL::Crypto Threads::Threads)
bellhop_group_by_folder(bench_client)
