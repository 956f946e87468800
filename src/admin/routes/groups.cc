#include "admin/routes/groups.h"

#include <algorithm>
#include <array>
#include <iterator>

namespace cairn::admin {

std::vector<Route> all_routes() {
  constexpr std::array kGroups = {&node_routes,           &device_routes,
                                  &check_routes,          &cluster_routes,
                                  &recovery_routes,       &rotation_routes,
                                  &pool_routes,           &token_routes,
                                  &client_key_routes,     &overview_routes,
                                  &audit_routes,          &sample_routes,
                                  &bucket_routes,         &bucket_setting_routes,
                                  &conversion_routes,     &replication_routes,
                                  &user_routes,           &user_group_routes,
                                  &policy_routes,         &oidc_routes,
                                  &self_routes,           &access_key_routes,
                                  &encryption_key_routes, &key_server_routes,
                                  &webhook_routes,        &group_migration_routes,
                                  &user_migration_routes, &bucket_migration_routes,
                                  &address_routes,        &file_system_routes,
                                  &file_salvage_routes,   &nlm_client_routes,
                                  &share_routes,          &ldap_routes,
                                  &domain_routes,         &volume_routes,
                                  &volume_salvage_routes, &activity_routes,
                                  &target_routes,         &gateway_routes,
                                  &remote_routes,         &schedule_routes,
                                  &repository_routes,     &backup_job_routes,
                                  &protection_routes};
  std::vector<Route> all;
  for (const auto group : kGroups) std::ranges::copy(group(), std::back_inserter(all));
  return all;
}

}  // namespace cairn::admin
