# The program: everything but main.cpp is a library, so that tests link it.
file(GLOB_RECURSE DAEMON_SOURCES CONFIGURE_DEPENDS *.cpp)
list(REMOVE_ITEM DAEMON_SOURCES ${CMAKE_CURRENT_SOURCE_DIR}/main.cpp ${CMAKE_CURRENT_SOURCE_DIR}/os/tcp_state.cpp)
add_library(bellhop_daemon STATIC ${DAEMON_SOURCES})
bellhop_group_by_folder(bellhop_daemon)
# Its <linux/tcp.h> clashes with the <netinet/tcp.h> of other files and of <uv.h>.
target_sources(bellhop_daemon PRIVATE os/tcp_state.cpp)
set_source_files_properties(os/tcp_state.cpp PROPERTIES SKIP_PRECOMPILE_HEADERS ON)
if(CMAKE_UNITY_BUILD)  # file by file, the build shows a missing include
  target_precompile_headers(bellhop_daemon PRIVATE <algorithm> <atomic> <charconv> <chrono> <condition_variable> <deque> <functional> <future>
    <list> <map> <memory> <mutex> <optional> <ostream> <random> <set> <span> <string> <thread> <unordered_map> <variant> <vector>
    <fmt/format.h> <nlohmann/json.hpp> <spdlog/spdlog.h> <uv.h>)
endif()
file(CONFIGURE OUTPUT version_number.cpp @ONLY CONTENT [[
#include "daemon/base/version_number.h"

const char* bellhop::version_number() { return "@PROJECT_VERSION@"; }
]])
target_sources(bellhop_daemon PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/version_number.cpp)
# Libraries that do not say their version themselves.
target_compile_definitions(bellhop_daemon PRIVATE
  BELLHOP_YAML_CPP_VERSION="${yaml-cpp_VERSION}" BELLHOP_PROMETHEUS_CPP_VERSION="${PROMETHEUS_VERSION}")
# xxHash chooses AVX2 or AVX-512 at run time only if it was built for that, as Debian's is on x86.
include(CheckSymbolExists)
set(CMAKE_REQUIRED_LIBRARIES PkgConfig::XXHASH)
check_symbol_exists(XXH3_128bits_update_dispatch xxh_x86dispatch.h BELLHOP_XXH_DISPATCH)
target_compile_definitions(bellhop_daemon PRIVATE $<$<BOOL:${BELLHOP_XXH_DISPATCH}>:BELLHOP_XXH_DISPATCH>)
# The admin page goes into the program as it stands.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/admin/page.html)
file(READ admin/page.html PAGE_HEX HEX)
string(REGEX REPLACE "(..)" "0x\\1," PAGE_BYTES "${PAGE_HEX}")
file(CONFIGURE OUTPUT page.cpp @ONLY CONTENT [[
#include "daemon/admin/page.h"

static constexpr unsigned char bytes[] = {@PAGE_BYTES@};

std::string_view bellhop::page() { return {reinterpret_cast<const char*>(bytes), sizeof bytes}; }
]])
target_sources(bellhop_daemon PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/page.cpp)
target_link_libraries(bellhop_daemon PUBLIC bellhop_config PkgConfig::UV spdlog::spdlog PkgConfig::CURL PkgConfig::MICROHTTPD
  PkgConfig::SQLITE PkgConfig::ZSTD
  PRIVATE PkgConfig::PROMETHEUS PkgConfig::XXHASH rabbitmq::rabbitmq nlohmann_json::nlohmann_json CLI11::CLI11
  pugixml::pugixml OpenSSL::SSL Threads::Threads)
add_executable(bellhop main.cpp)
set_target_properties(bellhop PROPERTIES UNITY_BUILD OFF)  # a new commit compiles commit.cpp alone
# The commit: what git says at each build, else -DBELLHOP_COMMIT=... (a tarball, an image), else "unknown".
set(BELLHOP_COMMIT "" CACHE STRING "The commit of these sources, where git cannot tell it")
find_package(Git QUIET)
set(COMMIT_FILE ${CMAKE_CURRENT_BINARY_DIR}/commit.cpp)
add_custom_target(bellhop_commit BYPRODUCTS ${COMMIT_FILE}
  COMMAND ${CMAKE_COMMAND} "-DCOMMIT=${BELLHOP_COMMIT}" "-DGIT=${GIT_EXECUTABLE}" -DSOURCE=${PROJECT_SOURCE_DIR} -DOUT=${COMMIT_FILE}
    -P ${CMAKE_CURRENT_SOURCE_DIR}/commit.cmake VERBATIM COMMENT "Asking git for the commit")
target_sources(bellhop PRIVATE ${COMMIT_FILE})
add_dependencies(bellhop bellhop_commit)
target_link_libraries(bellhop PRIVATE bellhop_daemon CLI11::CLI11)
install(TARGETS bellhop RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
# A compiler that is not the system's has a newer runtime than the system, so the installed program gets a copy.
foreach(name libstdc++.so.6 libgcc_s.so.1)
  find_file(runtime_${name} ${name} PATHS ${CMAKE_CXX_IMPLICIT_LINK_DIRECTORIES} NO_DEFAULT_PATH NO_CACHE REQUIRED)
  file(REAL_PATH ${runtime_${name}} library)
  if(NOT library MATCHES "^(/usr)?/lib")
    install(FILES ${library} DESTINATION ${CMAKE_INSTALL_BINDIR}/../lib/bellhop RENAME ${name})
    install(FILES ../deploy/gcc-runtime.txt DESTINATION ${CMAKE_INSTALL_DOCDIR})
    if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)  # the copy's version, for security scanners
      set(GCC_VERSION ${CMAKE_CXX_COMPILER_VERSION})
      configure_file(../deploy/gcc-runtime.cdx.json.in gcc-runtime.cdx.json @ONLY)
      install(FILES ${CMAKE_CURRENT_BINARY_DIR}/gcc-runtime.cdx.json DESTINATION ${CMAKE_INSTALL_DOCDIR})
    endif()
    # For INSTALL_RPATH, CMake would pad the built program's path with empty entries, which mean the current folder.
    target_link_options(bellhop PRIVATE LINKER:--enable-new-dtags,-rpath,$ORIGIN/../lib/bellhop)
  endif()
endforeach()
