#include "admin/routes/groups.h"

#include <memory>

#include "admin/routes/access_keys/access_key_routes.h"
#include "admin/routes/activity/activity_routes.h"
#include "admin/routes/addresses/address_routes.h"
#include "admin/routes/audit/audit_routes.h"
#include "admin/routes/backups/job_routes.h"
#include "admin/routes/backups/protection_routes.h"
#include "admin/routes/backups/repository_routes.h"
#include "admin/routes/bucket_migration/bucket_migration_routes.h"
#include "admin/routes/bucket_settings/bucket_setting_routes.h"
#include "admin/routes/buckets/bucket_routes.h"
#include "admin/routes/checks/check_routes.h"
#include "admin/routes/client_keys/client_key_routes.h"
#include "admin/routes/cluster/cluster_routes.h"
#include "admin/routes/conversions/conversion_routes.h"
#include "admin/routes/devices/device_routes.h"
#include "admin/routes/domain/domain_routes.h"
#include "admin/routes/encryption_keys/encryption_key_routes.h"
#include "admin/routes/file_salvage/file_salvage_routes.h"
#include "admin/routes/file_systems/file_system_routes.h"
#include "admin/routes/gateways/gateway_routes.h"
#include "admin/routes/key_server/key_server_routes.h"
#include "admin/routes/ldap/ldap_routes.h"
#include "admin/routes/nlm_clients/nlm_client_routes.h"
#include "admin/routes/node/node_routes.h"
#include "admin/routes/oidc/oidc_routes.h"
#include "admin/routes/overview/overview_routes.h"
#include "admin/routes/policies/policy_routes.h"
#include "admin/routes/pools/pool_routes.h"
#include "admin/routes/recovery/recovery_routes.h"
#include "admin/routes/remotes/remote_routes.h"
#include "admin/routes/replication/replication_routes.h"
#include "admin/routes/rotation/rotation_routes.h"
#include "admin/routes/samples/sample_routes.h"
#include "admin/routes/schedules/schedule_routes.h"
#include "admin/routes/self/self_routes.h"
#include "admin/routes/shares/share_routes.h"
#include "admin/routes/shares/share_store.h"
#include "admin/routes/targets/target_routes.h"
#include "admin/routes/tokens/token_routes.h"
#include "admin/routes/user_groups/user_group_routes.h"
#include "admin/routes/user_migration/group_migration_routes.h"
#include "admin/routes/user_migration/user_migration_routes.h"
#include "admin/routes/users/user_routes.h"
#include "admin/routes/volume_salvage/volume_salvage_routes.h"
#include "admin/routes/volumes/volume_routes.h"
#include "admin/routes/webhooks/webhook_routes.h"

namespace cairn::admin {

void add_route_groups(RouteTable& table, const Api::Context& context, FanOut& fan_out) {
  const ShareStore shares(context.node, context.files, context.clock);
  const UserLogins logins(context.objects, context.passwords, context.clock, context.wall_clock);

  table.add(std::make_unique<NodeRoutes>(context.node));
  table.add(std::make_unique<DeviceRoutes>(context.node));
  table.add(std::make_unique<CheckRoutes>(context.node, context.objects, context.files, context.wall_clock));
  table.add(std::make_unique<ClusterRoutes>(context.node));
  table.add(std::make_unique<RecoveryRoutes>(context.node));
  table.add(std::make_unique<RotationRoutes>(context.rotator, context.objects, context.client, context.wall_clock,
                                             ComputerPassword(context.files, context.directories, context.wall_clock)));
  table.add(std::make_unique<PoolRoutes>(context.node, context.objects, context.files, context.wall_clock));
  table.add(std::make_unique<TokenRoutes>(context.client, context.wall_clock, context.rng));
  table.add(std::make_unique<ClientKeyRoutes>(context.files, context.wall_clock));
  table.add(std::make_unique<OverviewRoutes>(context.node, fan_out, context.wall_clock));
  table.add(std::make_unique<AuditRoutes>(fan_out, context.client));
  table.add(std::make_unique<SampleRoutes>(context.node, fan_out, context.clock));
  table.add(std::make_unique<BucketRoutes>(context.objects));
  table.add(std::make_unique<BucketSettingRoutes>(context.objects));
  table.add(std::make_unique<ConversionRoutes>(context.node, context.objects));
  table.add(std::make_unique<ReplicationRoutes>(context.objects));
  table.add(std::make_unique<UserRoutes>(context.objects, context.client, context.directories, shares, context.clock,
                                         context.wall_clock));
  table.add(std::make_unique<UserGroupRoutes>(context.objects, shares, context.wall_clock));
  table.add(std::make_unique<PolicyRoutes>(context.objects, context.wall_clock));
  table.add(std::make_unique<OidcRoutes>(context.objects, context.federation, context.wall_clock));
  table.add(std::make_unique<SelfRoutes>(context.objects, context.client, shares, logins, context.wall_clock));
  table.add(std::make_unique<AccessKeyRoutes>(context.objects, context.client, context.wall_clock));
  table.add(std::make_unique<EncryptionKeyRoutes>(context.objects));
  table.add(std::make_unique<KeyServerRoutes>(context.objects));
  table.add(std::make_unique<WebhookRoutes>(context.objects));
  table.add(std::make_unique<GroupMigrationRoutes>(context.objects, context.wall_clock));
  table.add(std::make_unique<UserMigrationRoutes>(context.objects, shares, context.wall_clock));
  table.add(std::make_unique<BucketMigrationRoutes>(context.objects));
  table.add(std::make_unique<AddressRoutes>(context.files, context.wall_clock, context.check_floating_address));
  table.add(std::make_unique<FileSystemRoutes>(context.files, shares, context.rng, context.nfs_address));
  table.add(std::make_unique<FileSalvageRoutes>(context.files, context.rng));
  table.add(std::make_unique<NlmClientRoutes>(context.files));
  table.add(std::make_unique<ShareRoutes>(context.node, context.objects, context.files, shares, context.passwords,
                                          context.wall_clock));
  table.add(std::make_unique<LdapRoutes>(context.objects, context.directories, shares, context.wall_clock));
  table.add(
      std::make_unique<DomainRoutes>(context.node, context.objects, context.directories, shares, context.wall_clock));
  table.add(std::make_unique<VolumeRoutes>(context.node));
  table.add(std::make_unique<VolumeSalvageRoutes>(context.node, context.client, context.clock));
  table.add(std::make_unique<ActivityRoutes>(context.node, context.clock));
  table.add(std::make_unique<TargetRoutes>(context.node));
  table.add(std::make_unique<GatewayRoutes>(context.node, context.forwarder));
  table.add(std::make_unique<RemoteRoutes>(context.client, context.objects, context.backups, context.remotes));
  table.add(std::make_unique<ScheduleRoutes>(context.backups));
  table.add(std::make_unique<RepositoryRoutes>(context.backups, context.clock));
  table.add(std::make_unique<BackupJobRoutes>(context.backups));
  table.add(std::make_unique<ProtectionRoutes>(context.client, context.backups, context.objects, context.wall_clock));
}

}  // namespace cairn::admin
