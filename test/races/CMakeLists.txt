# The relay reads frames, so it cannot carry TLS.
bellhop_python_tests(clients BELLHOP_TEST_TLS= EXCEPT random_clients)
bellhop_python_tests(amqp10 BELLHOP_TEST_TLS= ONLY random_clients)
set_tests_properties(amqp10/random_clients PROPERTIES TIMEOUT 5400)  # for the weekly job
bellhop_python_tests(long BELLHOP_TEST_TLS= BELLHOP_TEST_FULL_SIZE=1 BELLHOP_TEST_NEW_PROGRAMS=300
  ONLY robust_library random_programs random_faults)
# On RabbitMQ 4.3, whichever broker the other tests have. Only root can enter it, and test/run installs it for root.
if(EXISTS ${PROJECT_SOURCE_DIR}/build/rabbitmq-4.3/complete)
  bellhop_python_tests(long BELLHOP_TEST_TLS= BELLHOP_TEST_NEW_PROGRAMS=2700 BELLHOP_TEST_AMQP=
    BELLHOP_TEST_RABBITMQ_ROOT=${PROJECT_SOURCE_DIR}/build/rabbitmq-4.3 VARIANT amqp10 ONLY random_programs)
  set_tests_properties(long/amqp10/random_programs PROPERTIES TIMEOUT 5400)
endif()
