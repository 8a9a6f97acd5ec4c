# Against real S3 servers: npm's packages go to build/s3rver (test/run installs them).
bellhop_python_tests(s3 EXCEPT libraries)
bellhop_python_tests(newer BELLHOP_TEST_NEWER=1 ONLY libraries answers authorities company_network round_trips)
# With 30 MB at 1 Mbit/s, in both directions.
bellhop_python_tests(long BELLHOP_TEST_FULL_SIZE=1 ONLY thin_link)
