bellhop_python_tests(flow)
# `status` has 5 s to read 64 MiB, for which the thread sanitizer needs a core to itself.
if(BELLHOP_SANITIZE STREQUAL "thread")
  set_tests_properties(flow/json_limits PROPERTIES RUN_SERIAL ON)
endif()
