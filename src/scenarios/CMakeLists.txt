cairn_module(scenarios DEPS cairn_sim cairn_node cairn_object cairn_block cairn_client cairn_replica cairn_upgrade cairn_control cairn_srpc cairn_engine
  cairn_remote_fakes cairn_backup cairn_kv cairn_mem cairn_reactor cairn_base nlohmann_json::nlohmann_json)
# As in cairnd. A simulation allocates much, and runs a sixth faster with it.
if(NOT CAIRN_SANITIZE)
  target_link_libraries(cairn_scenarios INTERFACE dep_jemalloc)
endif()
cairn_program(cairn-sim sim_main.cc PROFILE command DEPS cairn_scenarios)
# `make test-full` runs these seeds, `make test` the first twentieth, 300 at most; `make sim SEEDS=n FROM=k` runs others.
foreach(scenario_and_seeds "engine;3000" "node;1000" "kv;2000" "group;1000" "srpc;2000" "replica;400" "gateway;1000"
    "replication;5000" "backups;5000"
    "volumes;400" "versions;600" "files;600" "cluster;20000" "combined;10000" "coded;400" "operator;5000" "writers;600")
  list(GET scenario_and_seeds 0 scenario)
  list(GET scenario_and_seeds 1 seeds)
  add_test(NAME simulation_${scenario} COMMAND cairn-sim --scenario ${scenario} --seeds ${seeds} --from 1 --quiet
    --require-coverage)
  set_tests_properties(simulation_${scenario} PROPERTIES LABELS "simulation;full" PROCESSORS 2 TIMEOUT 7200)
  math(EXPR sample "(${seeds} + 19) / 20")
  if(sample GREATER 300)
    set(sample 300)
  endif()
  if(scenario MATCHES "combined|operator")
    set(sample 60)  # their seeds take the longest
  endif()
  if(scenario STREQUAL "replication")
    set(sample 20)
  endif()
  if(scenario STREQUAL "backups")
    set(sample 10)
  endif()
  math(EXPR tenth "${sample} / 10")
  add_test(NAME simulation_${scenario}_sample COMMAND cairn-sim --scenario ${scenario} --seeds ${sample} --from 1 --quiet
    --twice-every ${tenth})
  set_tests_properties(simulation_${scenario}_sample PROPERTIES LABELS simulation PROCESSORS 2 TIMEOUT 600)
endforeach()

# The unit tests that search many seeds run beside the others, since together they take minutes on one core.
if(TEST scenarios)
  set(determinism "EveryScenario/*")
  set(planted_bugs "*PlantedBugTest*")
  set(sabotage "*SabotageTest*:OperatorScenarioTest*")
  set(background "*/BackgroundTest.*")
  set_tests_properties(scenarios PROPERTIES ENVIRONMENT
    "GTEST_FILTER=-${determinism}:${planted_bugs}:${sabotage}:${background}")
  add_test(NAME simulation_background COMMAND scenarios_test --gtest_filter=${background})
  set_tests_properties(simulation_background PROPERTIES LABELS "simulation;full" TIMEOUT 1800)
  get_test_property(scenarios TIMEOUT timeout)
  foreach(part determinism planted_bugs sabotage)
    add_test(NAME scenarios_${part} COMMAND scenarios_test --gtest_brief=1 --gtest_filter=${${part}})
    set_tests_properties(scenarios_${part} PROPERTIES TIMEOUT ${timeout} LABELS unit COST 100)
  endforeach()
  cairn_halve_test(scenarios_determinism COMMAND scenarios_test --gtest_filter=${determinism})
  # For the sanitizers, which run only unit tests. In `make test`, the samples run as many seeds twice.
  set_property(TEST scenarios_determinism scenarios_determinism_second_half APPEND PROPERTY LABELS full)
endif()
