cairn_module(ldap PROFILE control DEPS cairn_base cairn_reactor cairn_identity cairn_object dep_ldap
  nlohmann_json::nlohmann_json)
