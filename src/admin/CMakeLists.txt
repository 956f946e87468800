set(description "${PROJECT_BINARY_DIR}/generated/admin/openapi_description.cc")
add_custom_command(OUTPUT ${description}
  COMMAND ${CMAKE_COMMAND} -DINPUT=${CMAKE_CURRENT_SOURCE_DIR}/openapi/openapi.json -DOUTPUT=${description}
          -DHEADER=admin/openapi/description.h -DFUNCTION=cairn::admin::openapi_description
          -P ${PROJECT_SOURCE_DIR}/cmake/embed_text.cmake
  DEPENDS openapi/openapi.json ${PROJECT_SOURCE_DIR}/cmake/embed_text.cmake VERBATIM)
set_source_files_properties(${description} PROPERTIES COMPILE_OPTIONS -Wno-overlength-strings SKIP_PRECOMPILE_HEADERS ON)

cairn_module(admin PROFILE control DEPS cairn_system cairn_base cairn_version cairn_reactor cairn_mem cairn_block cairn_cluster cairn_identity cairn_object cairn_oidc cairn_ldap cairn_file cairn_backup cairn_client_keys cairn_gateway_http cairn_gateway_s3 cairn_gateway_nvmf cairn_gateway_smb cairn_migration fmt::fmt nlohmann_json::nlohmann_json
  OpenSSL::Crypto
  EXTRA_SOURCES ${description}
  TEST_DEPS cairn_replica cairn_restore)
