bellhop_python_tests(mounts)
set_tests_properties(mounts/network_mounts PROPERTIES TIMEOUT 3600)
