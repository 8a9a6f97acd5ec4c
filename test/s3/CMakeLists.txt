# Against real S3 servers: npm's packages go to build/s3rver (test/run installs them).
bellhop_python_tests(s3 EXCEPT libraries)
bellhop_python_tests(newer BELLHOP_TEST_NEWER=1 ONLY libraries answers authorities company_network round_trips)
