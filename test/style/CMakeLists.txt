bellhop_python_tests(unit EXCEPT files)
# It needs Debian 12's clang-format.
bellhop_python_tests(lint ONLY files)
