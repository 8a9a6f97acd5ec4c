bellhop_python_tests(unit EXCEPT files locks)
# They need Debian 12's clang-format and clang.
bellhop_python_tests(lint ONLY files locks)
