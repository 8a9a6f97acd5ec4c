# They compile all of bellhop with other toolchains, so test/run runs them only when it is asked for their labels.
foreach(label IN ITEMS syntax13 debian12 debian13 arm64 newest)
  bellhop_python_tests(${label} ONLY ${label})
  set_tests_properties(${label}/${label} PROPERTIES TIMEOUT 10800 RUN_SERIAL ON)
endforeach()
set_tests_properties(syntax13/syntax13 PROPERTIES RUN_SERIAL OFF COST 1000 RESOURCE_LOCK compilers)
