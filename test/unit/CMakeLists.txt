# One program for each top folder of the source that has tests here: unit_proto, unit_config, unit_daemon.
set(libraries)
foreach(part IN ITEMS proto config daemon)
  file(GLOB_RECURSE part_tests CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${part}/*.cpp)
  if(part_tests)
    add_executable(unit_${part} ${part_tests})
    bellhop_group_by_folder(unit_${part} EXTRAS_APART)  # the folders' own helpers have clashing names
    target_link_libraries(unit_${part} PRIVATE bellhop_${part} bellhop_catch OpenSSL::SSL nlohmann_json::nlohmann_json)
    # The tests take far longer to compile than to run, so not even the preset release optimises them.
    target_compile_options(unit_${part} PRIVATE -O0)
    list(APPEND libraries bellhop_${part})
    bellhop_link_first(unit_${part} ${libraries})
    target_precompile_headers(unit_${part} PRIVATE [["test/support/catch.h"]]
      <condition_variable> <deque> <fstream> <functional> <map> <mutex> <random> <set> <span> <thread> <variant>)
    # One entry for each folder, such as unit_daemon/proxy/settle.
    list(FILTER part_tests INCLUDE REGEX "_test\\.cpp$")  # a folder may have only helpers
    list(TRANSFORM part_tests REPLACE "/[^/]*$" "" OUTPUT_VARIABLE folders)
    list(REMOVE_DUPLICATES folders)
    foreach(folder IN LISTS folders)
      cmake_path(RELATIVE_PATH folder OUTPUT_VARIABLE name)
      add_test(NAME unit_${name}
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/each_file ${folder} ${CMAKE_CROSSCOMPILING_EMULATOR} $<TARGET_FILE:unit_${part}>
        WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
      # Some tests fork a process without rights, which then starts threads.
      set_tests_properties(unit_${name} PROPERTIES LABELS "unit;quick;core" TIMEOUT 3600
        ENVIRONMENT "AWS_EC2_METADATA_DISABLED=true;UBSAN_OPTIONS=print_stacktrace=1:halt_on_error=1;TSAN_OPTIONS=die_after_fork=0:suppressions=${PROJECT_SOURCE_DIR}/test/support/tsan.supp")
      if(name MATCHES "^(config|daemon/(broker|proxy|proxy/se.*|proxy/stories|runs))$")
        set_tests_properties(unit_${name} PROPERTIES COST 900)
      endif()
    endforeach()
  endif()
endforeach()
if(BELLHOP_SANITIZE)
  target_compile_definitions(unit_config PRIVATE BELLHOP_SANITIZED)
endif()
