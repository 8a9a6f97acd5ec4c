# One program for each top folder of the source that has tests here: unit_proto, unit_config, unit_daemon.
foreach(part IN ITEMS proto config daemon)
  file(GLOB_RECURSE part_tests CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${part}/*.cpp)
  if(part_tests)
    add_executable(unit_${part} ${part_tests})
    bellhop_group_by_folder(unit_${part} EXTRAS_APART)  # the folders' own helpers have clashing names
    target_link_libraries(unit_${part} PRIVATE bellhop_${part} bellhop_catch OpenSSL::SSL nlohmann_json::nlohmann_json)
    # The tests take far longer to compile than to run, so not even the preset release optimises them.
    target_compile_options(unit_${part} PRIVATE -O0)
    target_precompile_headers(unit_${part} PRIVATE [["test/support/catch.h"]]
      <condition_variable> <deque> <fstream> <functional> <map> <mutex> <random> <set> <span> <thread> <variant>)
    add_test(NAME unit_${part} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/each_file ${CMAKE_CROSSCOMPILING_EMULATOR} $<TARGET_FILE:unit_${part}>
      WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
    # Some tests fork a process without rights, which then starts threads.
    set_tests_properties(unit_${part} PROPERTIES LABELS "unit;quick" TIMEOUT 3600 COST 900
      ENVIRONMENT "AWS_EC2_METADATA_DISABLED=true;TSAN_OPTIONS=die_after_fork=0:suppressions=${PROJECT_SOURCE_DIR}/test/support/tsan.supp")
  endif()
endforeach()
if(BELLHOP_SANITIZE)
  target_compile_definitions(unit_config PRIVATE BELLHOP_SANITIZED)
endif()
