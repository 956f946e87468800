cairn_module(srpc PROFILE library DEPS cairn_base cairn_reactor cairn_mem OpenSSL::SSL)
if(TEST srpc)
  cairn_halve_test(srpc COMMAND srpc_test)
  # For testing/skip_time.h.
  target_link_options(srpc_test PRIVATE LINKER:--wrap=clock_gettime)
endif()
