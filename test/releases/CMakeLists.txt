# What earlier releases wrote and accepted, held against this program.
bellhop_python_tests(releases)
# Recorded messages name their virtual host, so these make and delete the same one.
set_tests_properties(releases/rules releases/amqp10 releases/fleet_formats releases/saved_formats
  PROPERTIES RESOURCE_LOCK releases-rules)
