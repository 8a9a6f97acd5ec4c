bellhop_python_tests(fault BELLHOP_TEST_CLIENTS_DIR=$<TARGET_FILE_DIR:c_librabbitmq_large_body> EXCEPT pipeline_runs cluster)
# With a million unsettled deliveries.
bellhop_python_tests(long BELLHOP_TEST_FULL_SIZE=1 ONLY small_memory)
# With 2 GiB.
bellhop_python_tests(long BELLHOP_TEST_FULL_SIZE=1 BELLHOP_TEST_CLIENTS_DIR=$<TARGET_FILE_DIR:c_librabbitmq_large_body>
  ONLY larger_than_the_broker_takes)
# With 5,000 runs.
bellhop_python_tests(long BELLHOP_TEST_FULL_SIZE=1 ONLY tracked_runs)
# With 10,000 runs.
bellhop_python_tests(long BELLHOP_TEST_FULL_SIZE=1 ONLY pipeline_runs)
# Three nodes of RabbitMQ 4.3, whichever broker the other tests have. They need the machine to themselves.
bellhop_python_tests(long BELLHOP_TEST_FULL_SIZE=1 BELLHOP_TEST_RABBITMQ_ROOT=${PROJECT_SOURCE_DIR}/build/rabbitmq-4.3
  ONLY cluster fleet)
set_tests_properties(long/cluster long/fleet PROPERTIES RUN_SERIAL ON)
