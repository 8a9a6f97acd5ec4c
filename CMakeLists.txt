cmake_minimum_required(VERSION 4.4)
project(bellhop VERSION 0.15.0 LANGUAGES C CXX)

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)  # there are none, and the scan reads every source once more
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
include(GNUInstallDirs)
include(deploy/unity.cmake)

option(BELLHOP_TESTS "Build the unit tests and the test programs" ON)
option(BELLHOP_FUZZ "Build the libFuzzer targets (clang)" OFF)
option(BELLHOP_COVERAGE "Count the lines and branches that run (gcc)" OFF)
set(BELLHOP_SANITIZE "" CACHE STRING "address,undefined or thread")

include(deploy/libraries.cmake)

add_library(bellhop_options INTERFACE)
target_compile_options(bellhop_options INTERFACE -Wall -Wextra -Wpedantic -Wconversion)
# __FILE__ is the same in every checkout, as objects from a shared compiler cache need it.
target_compile_options(bellhop_options INTERFACE -fmacro-prefix-map=${PROJECT_SOURCE_DIR}/=)
target_include_directories(bellhop_options INTERFACE ${PROJECT_SOURCE_DIR})
# The standard library checks indexes, spans and optionals. The address sanitizer sees no overrun within a read buffer.
target_compile_definitions(bellhop_options INTERFACE _GLIBCXX_ASSERTIONS)
if(CMAKE_BUILD_TYPE MATCHES Rel AND NOT BELLHOP_SANITIZE)  # Release, RelWithDebInfo, MinSizeRel
  target_compile_options(bellhop_options INTERFACE -fstack-protector-strong -fPIE)
  target_link_options(bellhop_options INTERFACE -pie -Wl,-z,relro,-z,now)
  # Some compilers and packagers choose a lower level of their own.
  target_compile_options(bellhop_options INTERFACE -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=3)
  # The bounds checks make small functions look larger. Within its usual limit, gcc then calls subspan() instead of
  # inlining it. A higher limit than this one would take an idle sidecar above 19 MiB.
  target_compile_options(bellhop_options INTERFACE $<$<CXX_COMPILER_ID:GNU>:--param=inline-unit-growth=60>)
  # Debuggers match symbols by the build ID, which must not depend on the checkout's folder.
  target_compile_options(bellhop_options INTERFACE -fdebug-prefix-map=${PROJECT_SOURCE_DIR}=.)
  target_link_options(bellhop_options INTERFACE -fdebug-prefix-map=${PROJECT_SOURCE_DIR}=. -Wl,--build-id)
endif()
if(BELLHOP_SANITIZE)
  target_compile_options(bellhop_options INTERFACE -fsanitize=${BELLHOP_SANITIZE} -fno-omit-frame-pointer)
  target_link_options(bellhop_options INTERFACE -fsanitize=${BELLHOP_SANITIZE})
  if(BELLHOP_SANITIZE MATCHES undefined)
    # Each check has writable data. A position-independent program would relocate it at each start, and the leak check
    # scans it at each exit. Most of it belongs to repeated inline functions, and with clang the linker can drop that.
    # gcc registers every piece with the address sanitizer, which is why the preset asan uses clang.
    target_compile_options(bellhop_options INTERFACE -fdata-sections)
    target_link_options(bellhop_options INTERFACE -no-pie -Wl,--gc-sections)
  endif()
endif()
if(BELLHOP_COVERAGE)
  # Each process saves every counter when it ends, so the libraries' templates and the tests get none.
  target_compile_options(bellhop_options INTERFACE --coverage -fprofile-update=atomic
    "-fprofile-exclude-files=^/usr/(include|lib)/|test/(unit|support)/")
  target_link_options(bellhop_options INTERFACE --coverage -Wl,--wrap=_exit)
  add_library(coverage_exit STATIC test/support/coverage_exit.c)
  target_link_libraries(bellhop_options INTERFACE coverage_exit)
endif()
# With a warm compiler cache, linking is most of a build for tests. A mold from another toolchain may not fit.
cmake_path(GET CMAKE_CXX_COMPILER PARENT_PATH compiler_folder)
find_program(BELLHOP_MOLD ld.mold PATHS ${compiler_folder} NO_DEFAULT_PATH)
if(BELLHOP_MOLD AND CMAKE_BUILD_TYPE STREQUAL Debug AND NOT CMAKE_CROSSCOMPILING)
  include(CheckLinkerFlag)
  check_linker_flag(CXX -fuse-ld=mold BELLHOP_MOLD_LINKS)
  if(BELLHOP_MOLD_LINKS)
    add_link_options(-fuse-ld=mold)
  endif()
endif()

add_subdirectory(proto)
add_subdirectory(config)
add_subdirectory(daemon)
add_subdirectory(deploy)
if(BELLHOP_TESTS)
  enable_testing()
  add_subdirectory(test)
endif()
