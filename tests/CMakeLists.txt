# Tests with real processes. Each file of e2e/ and srpc/ is one test; they need the programs in the build's root and Python 3.
#
# `make test` runs five at a time on two cores, since most wait for disks, timers and restarts.
# COST: the longest begin first, also where nobody has measured them yet.

# What only `make test-full` runs; every other test is also part of `make test`. To move a test, add or remove its name.
# Each word is a regular expression for a whole name. Packages that only these tests need are FULL_PACKAGES in scripts/setup.sh.
set(full_only
  e2e_bench e2e_cluster_healing e2e_dead_device e2e_devices e2e_full_device e2e_gateways e2e_hostile e2e_load e2e_node
  e2e_sizes e2e_small_objects e2e_swift_keystone e2e_volume_devices e2e_volume_scrub e2e_volume_space
  e2e_browser e2e_cluster_bench e2e_cluster_files e2e_nfs_system e2e_node_start e2e_restic e2e_s3_events e2e_s3fs e2e_shared_disks
  e2e_object_guides e2e_console_browser e2e_console_identity e2e_file_copy e2e_inspect e2e_listing configure_without_gtest
  e2e_backup_configuration e2e_identity e2e_cli_requests e2e_console_proxy
  e2e_aws_cli e2e_resource_limits e2e_smb_clients e2e_enlarged_device e2e_nfs4_delegations e2e_migrate_real
  e2e_hardware e2e_iscsi_backlog
  iscsi_libiscsi crash crash_volumes crash_versions
  srpc_package srpc_perf srpc_syscalls srpc_soak srpc_soak_selftest
  bench_smoke bench_training
  check_frames check_headers check_tidy check_tidy_new
  cluster_.* package_.* vm_.* fuzz)

find_package(Python3 COMPONENTS Interpreter REQUIRED)
file(GLOB suites CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/e2e/test_*.py")
set(environment "CAIRN_BIN=${PROJECT_BINARY_DIR};PYTHONDONTWRITEBYTECODE=1")

if(TARGET cairnd)
  foreach(suite ${suites})
    get_filename_component(name "${suite}" NAME_WE)
    string(REGEX REPLACE "^test_" "e2e_" name "${name}")
    add_test(NAME ${name} COMMAND ${Python3_EXECUTABLE} ${suite})
    set_tests_properties(${name} PROPERTIES LABELS e2e TIMEOUT 900 ENVIRONMENT "${environment}")
    # Several nodes at once. CAIRN_TEST_FULL=1, which `make test-full` sets, makes them longer.
    if(name MATCHES "^e2e_cluster")
      set_tests_properties(${name} PROPERTIES PROCESSORS 2 TIMEOUT 3600 COST 120)
    endif()
  endforeach()
  set_tests_properties(e2e_console_browser e2e_console_identity e2e_console_proxy PROPERTIES PROCESSORS 2 TIMEOUT 3600)
  # These measure memory or descriptors, or load both cores themselves.
  set_tests_properties(e2e_sizes e2e_load e2e_hostile e2e_node PROPERTIES RUN_SERIAL ON)

  add_test(NAME crash COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/looper.py --bin ${PROJECT_BINARY_DIR} --rounds 100 --seconds 1)
  set_tests_properties(crash PROPERTIES LABELS crash TIMEOUT 1500 COST 250 ENVIRONMENT "${environment}")

  add_test(NAME crash_volumes COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/volume_looper.py --bin ${PROJECT_BINARY_DIR} --rounds 20 --seconds 1)
  set_tests_properties(crash_volumes PROPERTIES LABELS crash TIMEOUT 900 ENVIRONMENT "${environment}")

  set(version_looper ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/version_looper.py --bin ${PROJECT_BINARY_DIR})
  add_test(NAME crash_versions COMMAND ${version_looper} --rounds 60 --seconds 1.5)
  add_test(NAME crash_versions_sample COMMAND ${version_looper} --rounds 3 --seconds 0.7 --no-cleanup)
  set_tests_properties(crash_versions crash_versions_sample PROPERTIES LABELS crash TIMEOUT 900 ENVIRONMENT "${environment}")

  add_test(NAME crash_sample COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/looper.py --bin ${PROJECT_BINARY_DIR} --rounds 10 --seconds 1)
  add_test(NAME crash_volumes_sample COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/volume_looper.py --bin ${PROJECT_BINARY_DIR} --rounds 4 --seconds 1)
  set_tests_properties(crash_sample crash_volumes_sample PROPERTIES LABELS crash TIMEOUT 600 ENVIRONMENT "${environment}")

  # Clusters in network namespaces, under load and faults.
  file(GLOB cluster_suites CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/cluster/test_*.py")
  if(CAIRN_SANITIZE)
    list(FILTER cluster_suites EXCLUDE REGEX "/test_start_pages") # It installs the package.
  endif()
  foreach(suite ${cluster_suites})
    get_filename_component(name "${suite}" NAME_WE)
    string(REGEX REPLACE "^test_" "cluster_" name "${name}")
    add_test(NAME ${name} COMMAND ${Python3_EXECUTABLE} ${suite})
    set_tests_properties(${name} PROPERTIES LABELS cluster TIMEOUT 3600 ENVIRONMENT "${environment}")
    # These measure time or memory, or load both cores themselves.
    if(name MATCHES "^cluster_(scale.*|growth|overload|backup_memory)$")
      set_tests_properties(${name} PROPERTIES RUN_SERIAL ON)
    endif()
  endforeach()
  # Each forms twenty clusters or more, which takes minutes apiece on slow disks.
  set_tests_properties(cluster_faults cluster_suites PROPERTIES TIMEOUT 10800)
  # It starts each archive three times for each write of its migration.
  set_tests_properties(cluster_upgrade PROPERTIES TIMEOUT 10800)
  # About 650 cases, of which 200 wait 20 s or more for repairs.
  set_tests_properties(cluster_corruption_sweep PROPERTIES TIMEOUT 10800)

  add_test(NAME build_version COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/package/test_version.py)
  set_tests_properties(build_version PROPERTIES LABELS e2e TIMEOUT 300 ENVIRONMENT "${environment}")

  # The Debian package in bare systems under systemd, its alert rules and dashboard, the container image, and Debian 13.
  # A sanitizer's programs aren't packaged.
  if(NOT CAIRN_SANITIZE)
    foreach(suite install monitoring image chart debian_13)
      add_test(NAME package_${suite} COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/package/test_${suite}.py)
      set_tests_properties(package_${suite} PROPERTIES LABELS package TIMEOUT 1800 ENVIRONMENT "${environment}")
    endforeach()
    # Its first run is a whole build.
    set_tests_properties(package_debian_13 PROPERTIES TIMEOUT 10800 RUN_SERIAL ON)
  endif()

  add_test(NAME bench_smoke COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/bench/run.py --quick --build ${PROJECT_BINARY_DIR}
           --out ${PROJECT_BINARY_DIR}/bench-smoke)
  set_tests_properties(bench_smoke PROPERTIES LABELS bench TIMEOUT 1200 RUN_SERIAL ON ENVIRONMENT "${environment}")

  add_test(NAME bench_training COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/bench/training.py --seconds 0.1 --build ${PROJECT_BINARY_DIR})
  set_tests_properties(bench_training PROPERTIES LABELS bench TIMEOUT 600 ENVIRONMENT "${environment}")
endif()

# SRPC's programs, and SRPC as a package. A sanitizer's libraries can't be linked without its flags, so that build has none.
foreach(suite ping perf doctor syscalls package)
  if(suite STREQUAL package AND CAIRN_SANITIZE)
    continue()
  endif()
  add_test(NAME srpc_${suite} COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/srpc/test_${suite}.py)
  set_tests_properties(srpc_${suite} PROPERTIES LABELS srpc TIMEOUT 600 ENVIRONMENT "${environment}")
endforeach()

# Both cores poll there.
set_tests_properties(srpc_syscalls PROPERTIES RUN_SERIAL ON TIMEOUT 1200)

# An SRPC server that 64 clients come to, call and die on, and what it holds afterwards. `make soak SECONDS=n` is the long one.
include(includes)
add_executable(srpc_soak soak/srpc_soak_main.cc soak/counted_blocks.cc)
cairn_link_included(srpc_soak soak/srpc_soak_main.cc soak/counted_blocks.cc)
set_target_properties(srpc_soak PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/tests")
add_test(NAME srpc_soak COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/soak/soak.py --seconds 120)
set_tests_properties(srpc_soak PROPERTIES LABELS soak TIMEOUT 900 COST 150 ENVIRONMENT "${environment}")
# It must be able to fail: servers that lose something are found out.
add_test(NAME srpc_soak_selftest COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/soak/soak_test.py)
set_tests_properties(srpc_soak_selftest PROPERTIES LABELS soak TIMEOUT 900 ENVIRONMENT "${environment}")

# An iSCSI target without a node, for real initiators.
add_executable(iscsi_target iscsi/target_main.cc)
cairn_link_included(iscsi_target iscsi/target_main.cc)
set_target_properties(iscsi_target PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/tests")
add_test(NAME iscsi_libiscsi COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/iscsi/test_libiscsi.py)
set_tests_properties(iscsi_libiscsi PROPERTIES LABELS e2e TIMEOUT 1200 ENVIRONMENT "${environment}")

# Disks of any size that count their requests, and can be as slow as hard disks.
add_executable(counting_disks disks/counting_disks_main.cc)
target_link_libraries(counting_disks PRIVATE cairn_base dep_fuse3)
set_target_properties(counting_disks PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/tests")
add_dependencies(test_programs counting_disks)

add_library(kill_at_io MODULE crash/kill_at_io.c)
set_target_properties(kill_at_io PROPERTIES LIBRARY_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/tests")
add_dependencies(test_programs kill_at_io)

# In a virtual machine with Debian's own kernel. One at a time: a guest takes more than one core.
file(GLOB vm_suites CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/vm/test_*.py")
if(NOT CAIRN_SANITIZE)
  foreach(suite ${vm_suites})
    get_filename_component(name "${suite}" NAME_WE)
    string(REGEX REPLACE "^test_" "vm_" name "${name}")
    add_test(NAME ${name} COMMAND ${Python3_EXECUTABLE} ${suite})
    set_tests_properties(${name} PROPERTIES LABELS vm TIMEOUT 1800 PROCESSORS 2 COST 100 RESOURCE_LOCK vm ENVIRONMENT "${environment}")
  endforeach()
  # As many operations as cluster_coherence, a third of them on an emulated CPU.
  set_tests_properties(vm_coherence PROPERTIES TIMEOUT 3600)
  # Two guests, each with its own limit of 1500 s.
  set_tests_properties(vm_fuse PROPERTIES TIMEOUT 3100)
  # Two guests, each with its own limit of 1700 s.
  set_tests_properties(vm_luks PROPERTIES TIMEOUT 3500)
  # It builds the image, and boots a node of Kubernetes three times.
  set_tests_properties(vm_kubernetes PROPERTIES TIMEOUT 7200 RUN_SERIAL ON)
endif()

file(GLOB fuzzers "${PROJECT_SOURCE_DIR}/fuzz/*_fuzz.cc")
if(fuzzers)
  add_test(NAME fuzz COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/scripts/fuzz --seconds 12)
  set_tests_properties(fuzz PROPERTIES LABELS fuzz TIMEOUT 3600 PROCESSORS 2 COST 200)
endif()

# `make run` installs no test library.
add_test(NAME configure_without_gtest COMMAND ${CMAKE_COMMAND} --preset release --fresh -B ${PROJECT_BINARY_DIR}/without-gtest
         -DCMAKE_DISABLE_FIND_PACKAGE_GTest=ON WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
set_tests_properties(configure_without_gtest PROPERTIES LABELS checks TIMEOUT 300)

# The checks' own tests: each plants violations and sees them found.
foreach(check format layers names bans hygiene docs sizes python headers tidy frames)
  add_test(NAME check_${check}_selftest COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/scripts/check-${check} --self-test)
  set_tests_properties(check_${check}_selftest PROPERTIES LABELS checks TIMEOUT 300 ENVIRONMENT "PYTHONDONTWRITEBYTECODE=1")
endforeach()

# The checks, over the tree. clang-tidy is slow, so CI runs it apart from `make test`, and only on the new files.
set(check_environment "CAIRN_BUILD=${PROJECT_BINARY_DIR};PYTHONDONTWRITEBYTECODE=1")
foreach(check format layers names bans hygiene docs sizes python headers tidy frames)
  add_test(NAME check_${check} COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/scripts/check-${check})
  set_tests_properties(check_${check} PROPERTIES LABELS checks TIMEOUT 300 ENVIRONMENT "${check_environment}")
endforeach()
if(TARGET cairnd)
  add_test(NAME check_reference COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/scripts/reference --check)
  set_tests_properties(check_reference PROPERTIES LABELS checks TIMEOUT 600 ENVIRONMENT "${check_environment}")
endif()
add_test(NAME check_reference_selftest COMMAND ${Python3_EXECUTABLE} -m unittest refgen.refgen_test
         WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}/scripts)
set_tests_properties(check_reference_selftest PROPERTIES LABELS checks TIMEOUT 300 ENVIRONMENT "PYTHONDONTWRITEBYTECODE=1")
add_test(NAME check_tidy_new COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/scripts/check-tidy --new)
set_tests_properties(check_tidy_new PROPERTIES LABELS checks COST 300 ENVIRONMENT "${check_environment}")
set_tests_properties(check_frames check_headers check_tidy check_tidy_new PROPERTIES PROCESSORS 2 TIMEOUT 3600)
set_tests_properties(check_tidy PROPERTIES DEPENDS check_tidy_new)  # It finds the new files in the cache.

# The looper must be able to fail: against a server that loses, resurrects, tears or misplaces, it does.
foreach(part model looper volume_model version_model)
  add_test(NAME crash_${part}_selftest COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/${part}_test.py)
  set_tests_properties(crash_${part}_selftest PROPERTIES LABELS checks TIMEOUT 120 ENVIRONMENT "PYTHONDONTWRITEBYTECODE=1")
endforeach()

# The suites that `make test-full` repeats on nodes with 8 reactors. The first read, damage or count a node's default
# device file; the others also get 6 slow disks.
if(TARGET cairnd)
  set_property(TEST
    e2e_admin e2e_bit_rot e2e_cluster_devices e2e_cluster_healing e2e_devices e2e_full_device e2e_metadata_corruption
    e2e_node e2e_pools e2e_self_contained e2e_volume_devices e2e_volume_scrub cluster_partial_failures cluster_rollback
    APPEND PROPERTY LABELS shape_reactors)
  set_property(TEST
    e2e_backup e2e_boto3 e2e_cluster e2e_cluster_files e2e_cluster_volumes e2e_csi e2e_erasure e2e_fuse e2e_gateways e2e_nfs
    e2e_nfs4 e2e_s3_index e2e_shared_disks e2e_smb e2e_swift e2e_vhost e2e_volumes
    cluster_coherence cluster_erasure cluster_faults cluster_growth cluster_maintenance cluster_recovery
    APPEND PROPERTY LABELS shape_disks)
endif()

list(JOIN full_only "|" full_pattern)
get_property(all_tests DIRECTORY PROPERTY TESTS)
set_property(TEST ${all_tests} PROPERTY SKIP_RETURN_CODE 77)  # suite.NOTHING_RAN
list(FILTER all_tests INCLUDE REGEX "^(${full_pattern})$")
set_property(TEST ${all_tests} APPEND PROPERTY LABELS full)
