# They take minutes: test/run runs them only when it is asked for label roots.
bellhop_python_tests(roots BELLHOP_TEST_S3RVER_MODULES=${PROJECT_SOURCE_DIR}/build/s3rver/node_modules)
# All of bellhop is compiled.
set_tests_properties(roots/image roots/release_image roots/compose_up roots/published_port roots/package roots/archive PROPERTIES TIMEOUT 3600 PROCESSORS 2)
set_tests_properties(roots/off_debian PROPERTIES TIMEOUT 7200 RUN_SERIAL ON)
