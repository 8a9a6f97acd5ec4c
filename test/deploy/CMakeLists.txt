bellhop_python_tests(deploy)
# With the sparse and the scattered rows too.
bellhop_python_tests(long BELLHOP_TEST_FULL_SIZE=1 ONLY incidents)
add_subdirectory(roots)
