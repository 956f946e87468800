find_package(CURL REQUIRED)
cairn_module(cli PROFILE command DEPS cairn_system cairn_base dep_isal dep_zip fmt::fmt nlohmann_json::nlohmann_json CURL::libcurl OpenSSL::Crypto)
cairn_program(cairn cairn_main.cc PROFILE command DEPS cairn_cli cairn_version)
