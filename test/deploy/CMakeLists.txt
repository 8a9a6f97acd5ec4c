bellhop_python_tests(deploy EXCEPT shaped_uploads)
bellhop_python_tests(long ONLY shaped_uploads)
# With the sparse and the scattered rows too.
bellhop_python_tests(long BELLHOP_TEST_FULL_SIZE=1 ONLY incidents)
add_subdirectory(roots)
