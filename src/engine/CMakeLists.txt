cairn_module(engine TEST_PROFILE heavy_test DEPS cairn_base cairn_reactor cairn_mem cairn_kv tsl::robin_map)
if(TEST engine)
  set_tests_properties(engine PROPERTIES COST 110)
endif()
