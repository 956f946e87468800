# cmake -DROOT=source_tree -DRELEASE=0.5.0 -DOUTPUT=file -P write_source.cmake
#
# Writes the definition of build_version(). An OUTPUT that is already correct keeps its time.
cmake_minimum_required(VERSION 3.25)

# `git archive` fills this in (.gitattributes).
set(commit "$Format:%ct %H$")
set(changes "")
# Without this test, a tree that is unpacked inside another checkout would get that one's commit.
if(EXISTS "${ROOT}/.git")
  execute_process(COMMAND git -C "${ROOT}" log -1 --no-show-signature "--format=%ct %H" OUTPUT_VARIABLE commit ERROR_QUIET)
  execute_process(COMMAND git -C "${ROOT}" --no-optional-locks status --porcelain --untracked-files=no
    OUTPUT_VARIABLE changes ERROR_QUIET)
endif()

set(version "${RELEASE}")
if(commit MATCHES "^([0-9]+) ([0-9a-f]+)")
  string(SUBSTRING "${CMAKE_MATCH_2}" 0 8 hash)
  set(ENV{SOURCE_DATE_EPOCH} "${CMAKE_MATCH_1}")
  string(TIMESTAMP time "%Y%m%d%H%M%S" UTC)
  string(APPEND version "+git${time}.${hash}")
  if(NOT changes STREQUAL "")
    string(APPEND version ".dirty")
  endif()
elseif(EXISTS "${ROOT}/.git")
  message(NOTICE "This build reports only ${RELEASE} as its version, because 'git log' fails in ${ROOT}.")
endif()

file(CONFIGURE OUTPUT "${OUTPUT}" @ONLY CONTENT [[
#include "version/build_version.h"

std::string_view cairn::build_version() { return "@version@"; }
]])
