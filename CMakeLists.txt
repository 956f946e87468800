cmake_minimum_required(VERSION 3.25)

if(NOT DEFINED CMAKE_CXX_COMPILER AND NOT DEFINED ENV{CXX})
  set(clang_version 19)
  cmake_host_system_information(RESULT host_platform QUERY OS_PLATFORM)
  if(host_platform STREQUAL "aarch64")
    set(clang_version 22)
  endif()
  set(CMAKE_C_COMPILER clang-${clang_version})
  set(CMAKE_CXX_COMPILER clang++-${clang_version})
endif()

project(cairn VERSION 0.5.0 LANGUAGES C CXX)
list(APPEND CMAKE_MODULE_PATH "${CMAKE_CURRENT_SOURCE_DIR}/cmake")
include(compiler)
include(dependencies)
include(profiles)
include(module)

enable_testing()

add_subdirectory(console)

# From the bottom of the map to the top (docs/internals/architecture.md). A module may name only modules above its own line here;
# scripts/check-layers checks the #includes.
foreach(module base version reactor mem system kv raft engine srpc srpc/verbs tools/srpc tools/doctor tools/inspect control upgrade replica
        client remote erasure cluster access identity object oidc ldap block file client_keys backup gateway/http gateway/objects gateway/s3 gateway/swift gateway/nvmf gateway/iscsi
        gateway/vhost gateway/nfs gateway/fuse gateway/smb restore tools/bench migration admin sim node cli csi scenarios)
  if(EXISTS "${CMAKE_CURRENT_SOURCE_DIR}/src/${module}/CMakeLists.txt")
    add_subdirectory(src/${module})
  endif()
endforeach()

include(package)

foreach(extra tests bench)
  if(EXISTS "${CMAKE_CURRENT_SOURCE_DIR}/${extra}/CMakeLists.txt")
    add_subdirectory(${extra})
  endif()
endforeach()
if(CAIRN_FUZZ)
  add_subdirectory(fuzz)
endif()
