# The last release's version of the tests that have changed since, and the tests of that check.
bellhop_python_tests(last_release)
set(run ${CMAKE_CURRENT_SOURCE_DIR}/run --program $<TARGET_FILE:bellhop>)
add_test(NAME last_release/run COMMAND ${run})
add_test(NAME long/last_release COMMAND ${run} --long)
# They run tests in parallel themselves.
set_tests_properties(last_release/run PROPERTIES LABELS last_release TIMEOUT 5400 PROCESSORS 3 COST 1000)
set_tests_properties(long/last_release PROPERTIES LABELS long TIMEOUT 10800 RUN_SERIAL ON)
