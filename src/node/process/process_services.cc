// The services of a node, in the order of their start.
#include <utility>

#include "node/admin/admin_service.h"
#include "node/audit/audit_recorder.h"
#include "node/backup/backup_service.h"
#include "node/client_keys/client_key_monitor.h"
#include "node/client_keys/client_key_service.h"
#include "node/cluster/agent.h"
#include "node/devices/device_keeper.h"
#include "node/devices/device_set.h"
#include "node/file/nfs_service.h"
#include "node/file/smb_service.h"
#include "node/groups/node_map.h"
#include "node/groups/storage_service.h"
#include "node/key_server/key_server_service.h"
#include "node/ldap/ldap_service.h"
#include "node/monitoring/load_monitor.h"
#include "node/process/process.h"
#include "node/rotation/rotation_coordinator.h"
#include "node/volumes/volume_keeper.h"
#include "node/web/web_service.h"

namespace cairn::node {

void Process::add_services(ServiceList& services, const NodeContext& node) {
  auto& map = services.add<NodeMap>(node, map_, node_record(), devices_);
  auto& devices = services.add<DeviceSet>(node, map, devices_, std::move(missing_devices_), progress_);
  auto& storage = services.add<StorageService>(node, devices, ports_.srpc.address(), web_->webhook_threads);
  auto& key_gates = services.add<ClientKeyService>(node);
  services.add<KeyServerService>(node);
  auto& keeper = services.add<DeviceKeeper>(node, map, devices);
  auto& cluster = services.add<ClusterAgent>(node, enrolment_, map, storage, keeper.remover());
  agent_ = &cluster;
  cluster.add_health_source([&devices](cluster::NodeReport& report) {
    for (cluster::ShardReport& shard : report.shards) {
      const auto own = devices.find(shard.place.device);
      shard.rotational = own && (*own)->disk.is_rotational();
    }
  });
  access_key_ = &services.add<FirstAccessKey>(node, incarnation_ == 1);

  auto& volumes = services.add<VolumeKeeper>(node, *shared_, cluster, ports_);
  key_gates.use_volumes(volumes);
  services.add<ClientKeyMonitor>(node, cluster, volumes);
  auto& web = services.add<WebService>(node, *web_, ports_.s3.address());
  auto& directories = services.add<LdapService>(node, cluster, volumes, web);
  auto& smb = services.add<SmbService>(node, cluster, ports_.smb, ports_.srpc.address());
  auto& nfs = services.add<NfsService>(node, ports_.nfs, smb);
  auto& backups = services.add<BackupService>(node, cluster, volumes);

  auto& secrets = services.add<NodeSecrets>(node, enrolment_, cluster, map.records(), line_.ready_file);
  auto& rotator = services.add<RotationCoordinator>(node, secrets);
  auto& monitor = services.add<LoadMonitor>(node, volumes, web);
  auto& audit = services.add<AuditRecorder>(node);
  services.add<AdminService>(AdminService::Context{node, line_.settings, started_, ports_.admin.address(), keeper,
                                                   cluster, volumes, web, nfs, smb, backups, monitor, secrets, rotator,
                                                   audit, directories.service()});
}

}  // namespace cairn::node
