# One program for each top folder of the source that has tests here: unit_proto, unit_config, unit_daemon. The daemon's
# folders named `stories` make up a fourth, unit_stories, so that CI can build them alone under a sanitizer.
foreach(part IN ITEMS proto config daemon)
  file(GLOB_RECURSE sources_of_${part} CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} ${part}/*.cpp)
endforeach()
set(sources_of_stories ${sources_of_daemon})
list(FILTER sources_of_stories INCLUDE REGEX "/stories/")
list(REMOVE_ITEM sources_of_daemon ${sources_of_stories})

function(bellhop_compile_as_test target library)
  target_link_libraries(${target} PRIVATE ${library} bellhop_catch OpenSSL::SSL nlohmann_json::nlohmann_json)
  # The tests take far longer to compile than to run, so not even the preset release optimises them.
  target_compile_options(${target} PRIVATE -O0 -U_FORTIFY_SOURCE)
endfunction()

# Both programs of the daemon link its tests' helpers.
set(helpers ${sources_of_daemon})
list(FILTER helpers EXCLUDE REGEX "_test\\.cpp$")
list(REMOVE_ITEM sources_of_daemon ${helpers})
add_library(unit_helpers OBJECT ${helpers})
set_target_properties(unit_helpers PROPERTIES UNITY_BUILD OFF)
bellhop_compile_as_test(unit_helpers bellhop_daemon)

set(libraries)
foreach(part IN ITEMS proto config daemon stories)
  set(labels unit quick unit_cpp)
  if(part STREQUAL "stories")
    list(APPEND labels core)
  else()
    list(APPEND libraries bellhop_${part})
  endif()
  list(GET libraries -1 library)
  add_executable(unit_${part} ${sources_of_${part}})
  bellhop_group_by_folder(unit_${part} EXTRAS_APART)  # the folders' own helpers have clashing names
  bellhop_compile_as_test(unit_${part} ${library})
  if(library STREQUAL "bellhop_daemon")
    target_link_libraries(unit_${part} PRIVATE unit_helpers)
  endif()
  bellhop_link_first(unit_${part} ${libraries})
  target_precompile_headers(unit_${part} PRIVATE [["test/support/catch.h"]]
    <condition_variable> <deque> <fstream> <functional> <map> <mutex> <random> <set> <span> <thread> <variant>)
  # One entry for each folder, such as unit_daemon/proxy/settle.
  set(folders ${sources_of_${part}})
  list(FILTER folders INCLUDE REGEX "_test\\.cpp$")  # a folder may have only helpers
  list(TRANSFORM folders REPLACE "/[^/]*$" "")
  list(REMOVE_DUPLICATES folders)
  foreach(name IN LISTS folders)
    add_test(NAME unit_${name}
      COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/each_file ${CMAKE_CURRENT_SOURCE_DIR}/${name} ${CMAKE_CROSSCOMPILING_EMULATOR}
        $<TARGET_FILE:unit_${part}>
      WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
    # Some tests fork a process without rights, which then starts threads.
    set_tests_properties(unit_${name} PROPERTIES LABELS "${labels}" TIMEOUT 3600
      ENVIRONMENT "AWS_EC2_METADATA_DISABLED=true;UBSAN_OPTIONS=print_stacktrace=1:halt_on_error=1;TSAN_OPTIONS=die_after_fork=0:suppressions=${PROJECT_SOURCE_DIR}/test/support/tsan.supp")
    if(part STREQUAL "stories" OR name MATCHES "^(config|daemon/(broker|proxy|proxy/se.*|runs))$")
      set_tests_properties(unit_${name} PROPERTIES COST 900)
    endif()
  endforeach()
endforeach()
if(BELLHOP_SANITIZE)
  target_compile_definitions(unit_config PRIVATE BELLHOP_SANITIZED)
endif()
