find_package(CURL REQUIRED)
cairn_module(node PROFILE control DEPS cairn_admin cairn_restore cairn_backup cairn_client_keys cairn_console_assets cairn_cluster cairn_gateway_swift cairn_gateway_s3 cairn_gateway_http cairn_gateway_nvmf cairn_gateway_iscsi
  cairn_gateway_vhost cairn_gateway_nfs cairn_gateway_fuse cairn_gateway_smb cairn_ldap cairn_file cairn_object cairn_oidc cairn_erasure cairn_block cairn_remote cairn_client cairn_replica cairn_control
  cairn_srpc cairn_srpc_verbs cairn_engine cairn_kv cairn_mem cairn_reactor cairn_version cairn_system cairn_base fmt::fmt nlohmann_json::nlohmann_json CURL::libcurl dep_numa
  COMMAND_SOURCES backup/offline_command.cc config/command_line.cc file/mount_command.cc machine/thread_failure.cc vhost/serve_command.cc
  TEST_DEPS cairn_sim)
cairn_program(cairnd cairnd_main.cc PROFILE control DEPS cairn_node)
# docs/design/memory.md. Sanitizers bring their own.
if(NOT CAIRN_SANITIZE)
  target_link_libraries(cairnd PRIVATE dep_jemalloc)
endif()
if(TARGET node_test)
  target_compile_definitions(node_test PRIVATE CAIRN_PROJECT_VERSION="${PROJECT_VERSION}")
endif()
