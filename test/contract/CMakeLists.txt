# What every kind of store must do. The servers are those of the label s3.
bellhop_python_tests(s3)
bellhop_python_tests(newer BELLHOP_TEST_NEWER=1 ONLY store_sizes store_lies store_names)
bellhop_python_tests(long BELLHOP_TEST_FULL_SIZE=1 ONLY store_sizes store_encryption)
