// The groups of routes. Each function is defined in the folder of its resource.
#pragma once

#include <vector>

#include "admin/routing/route.h"

namespace cairn::admin {

std::vector<Route> all_routes();

std::vector<Route> access_key_routes();
std::vector<Route> activity_routes();
std::vector<Route> address_routes();
std::vector<Route> audit_routes();
std::vector<Route> backup_job_routes();
std::vector<Route> bucket_migration_routes();
std::vector<Route> bucket_routes();
std::vector<Route> bucket_setting_routes();
std::vector<Route> check_routes();
std::vector<Route> client_key_routes();
std::vector<Route> cluster_routes();
std::vector<Route> conversion_routes();
std::vector<Route> device_routes();
std::vector<Route> domain_routes();
std::vector<Route> encryption_key_routes();
std::vector<Route> file_salvage_routes();
std::vector<Route> file_system_routes();
std::vector<Route> gateway_routes();
std::vector<Route> group_migration_routes();
std::vector<Route> key_server_routes();
std::vector<Route> ldap_routes();
std::vector<Route> nlm_client_routes();
std::vector<Route> node_routes();
std::vector<Route> oidc_routes();
std::vector<Route> overview_routes();
std::vector<Route> policy_routes();
std::vector<Route> pool_routes();
std::vector<Route> protection_routes();
std::vector<Route> recovery_routes();
std::vector<Route> remote_routes();
std::vector<Route> replication_routes();
std::vector<Route> repository_routes();
std::vector<Route> rotation_routes();
std::vector<Route> sample_routes();
std::vector<Route> schedule_routes();
std::vector<Route> self_routes();
std::vector<Route> share_routes();
std::vector<Route> target_routes();
std::vector<Route> token_routes();
std::vector<Route> user_group_routes();
std::vector<Route> user_migration_routes();
std::vector<Route> user_routes();
std::vector<Route> volume_routes();
std::vector<Route> volume_salvage_routes();
std::vector<Route> webhook_routes();

}  // namespace cairn::admin
