bellhop_python_tests(unit EXCEPT files locks)
# They need clang-format 22 and clang 22.
bellhop_python_tests(lint ONLY files locks)
