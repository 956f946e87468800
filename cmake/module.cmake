# docs/design/build.md
option(CAIRN_UNITY "Compile a module's sources several at a time: faster from nothing, slower after one edit" ON)

# What `make test` runs: the programs and the unit tests.
add_custom_target(test_programs)

# The modules that a program links, directly or not.
function(cairn_linked_modules out program)
  get_target_property(pending ${program} LINK_LIBRARIES)
  set(seen)
  while(pending)
    list(POP_FRONT pending library)
    if(NOT library MATCHES "^cairn_" OR NOT TARGET ${library} OR library IN_LIST seen)
      continue()
    endif()
    list(APPEND seen ${library})
    get_property(dependencies TARGET ${library} PROPERTY INTERFACE_LINK_LIBRARIES)
    list(APPEND pending ${dependencies})
  endwhile()
  set(${out} ${seen} PARENT_SCOPE)
endfunction()

# Of the copies of an inline function or a template, the linker keeps the first that it meets. This puts the modules that
# are optimized for speed first, so that the data path never calls a copy that was compiled with -Oz or -O0.
function(cairn_link_optimized_first program)
  cairn_linked_modules(libraries ${program})
  set(archives)
  foreach(library ${libraries})
    get_target_property(profile ${library} CAIRN_PROFILE)
    if(profile STREQUAL "data_path")
      list(APPEND archives $<TARGET_FILE:${library}>)
    elseif(profile STREQUAL "library")
      list(PREPEND archives $<TARGET_FILE:${library}>)
    endif()
  endforeach()
  target_link_options(${program} PRIVATE LINKER:--whole-archive ${archives} LINKER:--no-whole-archive)
endfunction()

# Adds the fakes of each module that a program links.
function(cairn_link_fakes program)
  cairn_linked_modules(libraries ${program})
  foreach(library ${libraries})
    if(TARGET ${library}_fakes)
      target_link_libraries(${program} PRIVATE ${library}_fakes)
    endif()
  endforeach()
endfunction()

# cairn_module(NAME [PROFILE profile] [TEST_PROFILE profile] [DEPS target ...] [TEST_DEPS target ...]
#              [COMMAND_SOURCES file ...])
#
# Makes the library cairn_NAME of all *.cc files of the current folder, and NAME_test of all its *_test.cc files. "/" in a
# module's name becomes "_". Sources are found by globbing: a new file needs no line anywhere. The default profiles are
# data_path and test. COMMAND_SOURCES get the profile command, because CLI11 needs exceptions. Sources in folders named
# testing/ become cairn_NAME_fakes, which the product does not link.
function(cairn_module name)
  cmake_parse_arguments(ARG "" "PROFILE;TEST_PROFILE" "DEPS;TEST_DEPS;EXTRA_SOURCES;COMMAND_SOURCES" ${ARGN})
  if(NOT ARG_PROFILE)
    set(ARG_PROFILE data_path)
  endif()
  if(NOT ARG_TEST_PROFILE)
    set(ARG_TEST_PROFILE test)
  endif()
  string(REPLACE "/" "_" flat "${name}")
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/*.cc")
  # A folder with a list of its own is a module of its own.
  file(GLOB_RECURSE inner CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/*/CMakeLists.txt")
  foreach(inner_list ${inner})
    get_filename_component(folder "${inner_list}" DIRECTORY)
    list(FILTER sources EXCLUDE REGEX "^${folder}/")
  endforeach()
  set(tests ${sources})
  list(FILTER sources EXCLUDE REGEX "(_test|_main|_bench)\\.cc$")
  list(FILTER tests INCLUDE REGEX "_test\\.cc$")
  set(fakes ${sources})
  list(FILTER sources EXCLUDE REGEX "/testing/[^/]*$")
  list(FILTER fakes INCLUDE REGEX "/testing/[^/]*$")

  if(ARG_COMMAND_SOURCES)
    list(TRANSFORM ARG_COMMAND_SOURCES PREPEND "${CMAKE_CURRENT_SOURCE_DIR}/")
    list(REMOVE_ITEM sources ${ARG_COMMAND_SOURCES})
    add_library(cairn_${flat}_commands OBJECT ${ARG_COMMAND_SOURCES})
    target_link_libraries(cairn_${flat}_commands PRIVATE ${ARG_DEPS})
    cairn_use_profile(command cairn_${flat}_commands)
    set_target_properties(cairn_${flat}_commands PROPERTIES UNITY_BUILD ${CAIRN_UNITY})
    list(APPEND sources $<TARGET_OBJECTS:cairn_${flat}_commands>)
  endif()

  if(sources OR ARG_EXTRA_SOURCES)
    add_library(cairn_${flat} STATIC ${sources} ${ARG_EXTRA_SOURCES})
    cairn_use_profile(${ARG_PROFILE} cairn_${flat})
    set_target_properties(cairn_${flat} PROPERTIES UNITY_BUILD ${CAIRN_UNITY} UNITY_BUILD_BATCH_SIZE 72
      CAIRN_PROFILE ${ARG_PROFILE})
    set(scope PUBLIC)
  else()
    add_library(cairn_${flat} INTERFACE)
    set(scope INTERFACE)
  endif()
  target_include_directories(cairn_${flat} ${scope} "$<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/src>"
    "$<BUILD_INTERFACE:${PROJECT_BINARY_DIR}/generated>")
  target_link_libraries(cairn_${flat} ${scope} ${ARG_DEPS})

  if(fakes)
    add_library(cairn_${flat}_fakes STATIC ${fakes})
    target_link_libraries(cairn_${flat}_fakes PUBLIC cairn_${flat})
    cairn_use_profile(${ARG_PROFILE} cairn_${flat}_fakes)
    set_target_properties(cairn_${flat}_fakes PROPERTIES UNITY_BUILD ${CAIRN_UNITY})
  endif()

  if(tests AND GTest_FOUND)
    add_executable(${flat}_test ${tests})
    target_link_libraries(${flat}_test PRIVATE cairn_${flat} ${ARG_TEST_DEPS} GTest::gmock GTest::gtest_main)
    set_target_properties(${flat}_test PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/tests")
    cairn_use_profile(${ARG_TEST_PROFILE} ${flat}_test)
    cairn_link_optimized_first(${flat}_test)
    cairn_link_fakes(${flat}_test)
    add_dependencies(test_programs ${flat}_test)
    set_target_properties(${flat}_test PROPERTIES UNITY_BUILD ${CAIRN_UNITY} UNITY_BUILD_BATCH_SIZE 48)
    # Only what fails is named, or it is lost among hundreds that pass.
    add_test(NAME ${flat} COMMAND ${flat}_test --gtest_brief=1)
    set(timeout 600)
    if(CAIRN_SANITIZE)
      set(timeout 3600)  # everything takes ten times as long
    endif()
    set_tests_properties(${flat} PROPERTIES TIMEOUT ${timeout} LABELS unit)
  endif()
endfunction()

# cairn_halve_test(NAME COMMAND ...): the GoogleTest suite NAME leaves every second test to NAME_second_half. A suite that
# needs minutes of CPU time would otherwise come near its timeout on a busy machine.
function(cairn_halve_test name)
  get_test_property(${name} TIMEOUT timeout)
  add_test(NAME ${name}_second_half ${ARGN} --gtest_brief=1)
  set_tests_properties(${name} ${name}_second_half PROPERTIES TIMEOUT ${timeout} LABELS unit COST 110)
  set_tests_properties(${name} PROPERTIES ENVIRONMENT "GTEST_TOTAL_SHARDS=2;GTEST_SHARD_INDEX=0")
  set_tests_properties(${name}_second_half PROPERTIES ENVIRONMENT "GTEST_TOTAL_SHARDS=2;GTEST_SHARD_INDEX=1")
endfunction()

# cairn_program(NAME SOURCE PROFILE profile [DEPS target ...]): an executable in the build directory's root.
function(cairn_program name source)
  cmake_parse_arguments(ARG "" "PROFILE" "DEPS" ${ARGN})
  add_executable(${name} ${source})
  target_link_libraries(${name} PRIVATE ${ARG_DEPS})
  cairn_use_profile(${ARG_PROFILE} ${name})
  cairn_link_optimized_first(${name})
  add_dependencies(test_programs ${name})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}")
endfunction()

# All generated sources and nothing else.
add_custom_target(generated)

# cairn_proto(OUT_VARIABLE FILE.proto ...): generated sources for a module's EXTRA_SOURCES. Headers are included as
# "MODULE/FILE.pb.h".
function(cairn_proto out)
  set(generated)
  foreach(proto ${ARGN})
    file(RELATIVE_PATH relative "${PROJECT_SOURCE_DIR}/src" "${CMAKE_CURRENT_SOURCE_DIR}/${proto}")
    string(REGEX REPLACE "\\.proto$" "" stem "${relative}")
    set(base "${PROJECT_BINARY_DIR}/generated/${stem}")
    add_custom_command(OUTPUT ${base}.pb.cc ${base}.pb.h
      COMMAND ${CMAKE_COMMAND} -E make_directory ${PROJECT_BINARY_DIR}/generated
      COMMAND protobuf::protoc --cpp_out=${PROJECT_BINARY_DIR}/generated -I${PROJECT_SOURCE_DIR}/src
              ${PROJECT_SOURCE_DIR}/src/${relative}
      DEPENDS ${PROJECT_SOURCE_DIR}/src/${relative} VERBATIM)
    # Generated code is not held to our warnings.
    set_source_files_properties(${base}.pb.cc PROPERTIES COMPILE_OPTIONS "-w" SKIP_PRECOMPILE_HEADERS ON)
    list(APPEND generated ${base}.pb.cc)
  endforeach()
  set(${out} ${generated} PARENT_SCOPE)
  # So that the checks can have the headers without building what the module depends on.
  add_custom_target(${out}_sources DEPENDS ${generated})
  add_dependencies(generated ${out}_sources)
endfunction()
