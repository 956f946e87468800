// CAIRN_HEALTH_CODE(constant, name, Unhealthy, DataLoss, page of the manual). scripts/reference takes each code's
// meaning from the comment above it.

// A node runs at another address than the cluster knows.
CAIRN_HEALTH_CODE(kAddressChanged, "address_changed", yes, none, "operating/recovery")
// A backup is corrupt or missing. The source's next backup uploads everything.
CAIRN_HEALTH_CODE(kBackupDamaged, "backup_damaged", yes, none, "operating/backups")
// A schedule's last backup failed.
CAIRN_HEALTH_CODE(kBackupFailed, "backup_failed", yes, none, "operating/backups")
// The newest backups of a consistency group are not of one instant.
CAIRN_HEALTH_CODE(kBackupGroupIncomplete, "backup_group_incomplete", yes, none, "operating/backups")
// After a recovery, the remote has later backups than the cluster knows, so new ones fail.
CAIRN_HEALTH_CODE(kBackupNewer, "backup_newer", yes, none, "operating/backups")
// A schedule has had no success for two intervals, or a source's last backup was removed.
CAIRN_HEALTH_CODE(kBackupOverdue, "backup_overdue", yes, none, "operating/backups")
// The last check or job on a remote failed.
CAIRN_HEALTH_CODE(kBackupRemoteFailed, "backup_remote_failed", yes, none, "operating/backups")
// A verification did not finish, so the source's backups do not expire.
CAIRN_HEALTH_CODE(kBackupUnverified, "backup_unverified", yes, none, "operating/backups")
// Buckets have lost keys.
CAIRN_HEALTH_CODE(kBucketIndexLost, "bucket_index_lost", yes, certain, "guide/after-a-loss")
// A replica can't catch up, because its source is corrupt.
CAIRN_HEALTH_CODE(kCatchUpBlocked, "catch_up_blocked", yes, none, "operating/recovery")
// A node's TLS certificate has ended.
CAIRN_HEALTH_CODE(kCertificateExpired, "certificate_expired", depends, none, "operating/security")
// A node's TLS certificate ends within 14 days. Unhealthy once it has ended.
CAIRN_HEALTH_CODE(kCertificateExpiring, "certificate_expiring", depends, none, "operating/security")
// Client keys have expired.
CAIRN_HEALTH_CODE(kClientKeyExpired, "client_key_expired", no, none, "operating/client-keys")
// Client keys expire soon.
CAIRN_HEALTH_CODE(kClientKeyExpiring, "client_key_expiring", no, none, "operating/client-keys")
// Client keys are refused since a recovery.
CAIRN_HEALTH_CODE(kClientKeySuspended, "client_key_suspended", no, none, "operating/client-keys")
// The records of client keys can't be read.
CAIRN_HEALTH_CODE(kClientKeyUnreadable, "client_key_unreadable", no, none, "operating/client-keys")
// A single node has suspended expiry, because its clock jumped.
CAIRN_HEALTH_CODE(kClockJumped, "clock_jumped", yes, none, "operating/clocks")
// Two clocks differ by over 5 s. Unhealthy from 15 minutes.
CAIRN_HEALTH_CODE(kClockSkew, "clock_skew", depends, none, "operating/clocks")
// The saved configuration lacks replication settings, or can't be read.
CAIRN_HEALTH_CODE(kConfigurationOutdated, "configuration_outdated", no, none, "operating/backups")
// A node keeps dropped copies, because the remaining ones can't be verified.
CAIRN_HEALTH_CODE(kCopiesKept, "copies_kept", no, none, "operating/recovery")
// Pages are corrupt, and not repaired yet.
CAIRN_HEALTH_CODE(kCorruption, "corruption", yes, possible, "operating/devices")
// A file in the data directory is corrupt.
CAIRN_HEALTH_CODE(kDataDirectoryCorrupt, "data_directory_corrupt", yes, none, "operating/devices")
// The data directory's file system is nearly full.
CAIRN_HEALTH_CODE(kDataDirectoryFull, "data_directory_full", no, none, "operating/troubleshooting")
// Requests have failed for lost data within 20 s.
CAIRN_HEALTH_CODE(kDataLost, "data_lost", yes, certain, "guide/after-a-loss")
// A removed device is being erased.
CAIRN_HEALTH_CODE(kDeviceErasing, "device_erasing", no, none, "operating/rotation")
// A device is missing, hangs or has failed. Unhealthy until its replicas are rebuilt.
CAIRN_HEALTH_CODE(kDeviceFailed, "device_failed", depends, none, "runbooks/failed-disk")
// A disk's SMART data predicts its failure.
CAIRN_HEALTH_CODE(kDeviceFailing, "device_failing", no, none, "operating/hardware")
// A disk is too hot.
CAIRN_HEALTH_CODE(kDeviceHot, "device_hot", no, none, "operating/hardware")
// A removed device still holds secrets.
CAIRN_HEALTH_CODE(kDeviceNotErased, "device_not_erased", no, none, "operating/rotation")
// A device is ten times slower than its peers.
CAIRN_HEALTH_CODE(kDeviceSlow, "device_slow", no, none, "runbooks/slow-cluster")
// A disk's SMART data shows wear or errors.
CAIRN_HEALTH_CODE(kDeviceWearing, "device_wearing", no, none, "operating/hardware")
// A device in use was deleted or overwritten. Let its drain end before its node stops.
CAIRN_HEALTH_CODE(kDeviceWiped, "device_wiped", yes, none, "runbooks/failed-disk")
// Several devices are on one disk.
CAIRN_HEALTH_CODE(kDiskShared, "disk_shared", no, none, "operating/hardware")
// A drain waits for a node that is down. Unhealthy until that node is back or rebuilt.
CAIRN_HEALTH_CODE(kDrainDelayed, "drain_delayed", depends, none, "operating/cluster")
// A drain waits for a node in maintenance. Unhealthy until that node is back.
CAIRN_HEALTH_CODE(kDrainWaiting, "drain_waiting", depends, none, "operating/cluster")
// A node with encrypted devices has an unencrypted data directory or swap.
CAIRN_HEALTH_CODE(kEncryptionIncomplete, "encryption_incomplete", no, none, "operating/disk-encryption")
// A member of etcd fails. I/O goes on.
CAIRN_HEALTH_CODE(kEtcdMemberFailing, "etcd_member_failing", no, none, "runbooks/failed-node")
// The cluster map can't change. I/O goes on unless a shard fills up.
CAIRN_HEALTH_CODE(kEtcdUnavailable, "etcd_unavailable", no, none, "runbooks/lost-quorum")
// Whole file systems are lost.
CAIRN_HEALTH_CODE(kFileSystemsLost, "file_systems_lost", yes, certain, "guide/after-a-loss")
// The search for lost files can't read some file systems.
CAIRN_HEALTH_CODE(kFileSystemsUnreadable, "file_systems_unreadable", yes, none, "guide/after-a-loss")
// Files or their snapshots have lost data.
CAIRN_HEALTH_CODE(kFilesLost, "files_lost", yes, certain, "guide/after-a-loss")
// Groups have too few replicas in sync.
CAIRN_HEALTH_CODE(kGroupsDegraded, "groups_degraded", yes, none, "runbooks/failed-node")
// Groups have no quorum.
CAIRN_HEALTH_CODE(kGroupsUnavailable, "groups_unavailable", yes, none, "runbooks/lost-quorum")
// A node's chunk indexes take three quarters of their memory. Unhealthy once new chunks are refused.
CAIRN_HEALTH_CODE(kIndexMemory, "index_memory", depends, none, "operating/sizing")
// The key server refuses a login, or can't encrypt or decrypt.
CAIRN_HEALTH_CODE(kKeyServerFailing, "key_server_failing", yes, none, "operating/key-server")
// The key server's token will end despite renewals.
CAIRN_HEALTH_CODE(kKeyServerTokenExpiring, "key_server_token_expiring", no, none, "operating/key-server")
// A change of the key server was interrupted.
CAIRN_HEALTH_CODE(kKeyServerUnfinished, "key_server_unfinished", no, none, "operating/key-server")
// Keystone has failed to validate a token within the last minute.
CAIRN_HEALTH_CODE(kKeystoneUnavailable, "keystone_unavailable", yes, none, "guide/swift")
// New rights wait, because not all of a directory's servers confirm them.
CAIRN_HEALTH_CODE(kLdapGrantsHeld, "ldap_grants_held", no, none, "guide/ldap")
// A directory seems to hide its entries, so removals wait.
CAIRN_HEALTH_CODE(kLdapRemovalsHeld, "ldap_removals_held", no, none, "guide/ldap")
// A directory fails, so users keep their last rights.
CAIRN_HEALTH_CODE(kLdapSyncFailed, "ldap_sync_failed", yes, none, "guide/ldap")
// A node, gateway process or mount can't call a node that runs.
CAIRN_HEALTH_CODE(kLinkDown, "link_down", yes, none, "runbooks/failed-node")
// Some master keys can't be read, so their objects fail.
CAIRN_HEALTH_CODE(kMasterKeysUnreadable, "master_keys_unreadable", yes, none, "operating/key-server")
// Requests on a reactor have waited a minute for buffer memory.
CAIRN_HEALTH_CODE(kMemoryStalled, "memory_stalled", yes, none, "runbooks/slow-cluster")
// A device's metadata is corrupt, and not repaired yet.
CAIRN_HEALTH_CODE(kMetadataCorrupt, "metadata_corrupt", yes, none, "operating/devices")
// A device had corrupt metadata.
CAIRN_HEALTH_CODE(kMetadataRepaired, "metadata_repaired", no, none, "operating/devices")
// A shard is 95 % full. Unhealthy once writes are refused.
CAIRN_HEALTH_CODE(kNearlyFull, "nearly_full", depends, none, "runbooks/full-pool")
// An NFSv3 client seems to have rebooted without a notice, and keeps its locks.
CAIRN_HEALTH_CODE(kNlmUnconfirmedRestart, "nlm_unconfirmed_restart", no, none, "guide/nfs")
// A volume, a file system or the configuration has no backup, although a remote exists.
CAIRN_HEALTH_CODE(kNoOffsiteCopy, "no_offsite_copy", no, none, "operating/backups")
// Replicas have no place that meets their pool's rule. Unhealthy while groups are degraded.
CAIRN_HEALTH_CODE(kNoPlace, "no_place", depends, none, "operating/pools")
// A node does not respond. Unhealthy until its replicas are rebuilt, and while replicas wait to be spread.
CAIRN_HEALTH_CODE(kNodeDown, "node_down", depends, none, "runbooks/failed-node")
// A node is in maintenance.
CAIRN_HEALTH_CODE(kNodeMaintenance, "node_maintenance", no, none, "operating/cluster")
// Requests through a node fail.
CAIRN_HEALTH_CODE(kNodeNotServing, "node_not_serving", yes, none, "runbooks/failed-node")
// A node is ten times slower than its peers.
CAIRN_HEALTH_CODE(kNodeSlow, "node_slow", no, none, "runbooks/slow-cluster")
// A node lacks the rack or zone that a pool needs.
CAIRN_HEALTH_CODE(kNodeUnlabelled, "node_unlabelled", no, none, "operating/pools")
// Objects have lost data.
CAIRN_HEALTH_CODE(kObjectsLost, "objects_lost", yes, certain, "guide/after-a-loss")
// The search for lost objects and files has not ended.
CAIRN_HEALTH_CODE(kObjectsUnchecked, "objects_unchecked", yes, none, "guide/after-a-loss")
// An identity provider sends no keys, or refuses the client secret. Unhealthy if logins fail.
CAIRN_HEALTH_CODE(kOidcUnavailable, "oidc_unavailable", depends, none, "guide/oidc")
// Parity does not match its data.
CAIRN_HEALTH_CODE(kParityMismatch, "parity_mismatch", yes, possible, "operating/erasure")
// A bucket is in a pool that was removed, so uploads to it fail.
CAIRN_HEALTH_CODE(kPoolRemoved, "pool_removed", yes, none, "operating/pools")
// Replicas can't be rebuilt. Unhealthy while groups are degraded.
CAIRN_HEALTH_CODE(kRebuildPaused, "rebuild_paused", depends, none, "runbooks/failed-node")
// A volume or file was repaired from a copy that may be outdated.
CAIRN_HEALTH_CODE(kRepairUnconfirmed, "repair_unconfirmed", no, none, "operating/devices")
// Replicas have different histories.
CAIRN_HEALTH_CODE(kReplicaDiverged, "replica_diverged", yes, none, "operating/recovery")
// A replica has failed. Unhealthy until it is rebuilt.
CAIRN_HEALTH_CODE(kReplicaFailed, "replica_failed", depends, none, "runbooks/failed-disk")
// Versions of a bucket have waited long for its remote.
CAIRN_HEALTH_CODE(kReplicationDelayed, "replication_delayed", yes, none, "guide/replication")
// Versions of a bucket could not be sent to its remote.
CAIRN_HEALTH_CODE(kReplicationFailed, "replication_failed", yes, none, "guide/replication")
// A bucket's remote has lost objects.
CAIRN_HEALTH_CODE(kReplicationMissing, "replication_missing", yes, none, "guide/replication")
// The last two audits could not read a bucket's remote.
CAIRN_HEALTH_CODE(kReplicationUnchecked, "replication_unchecked", yes, none, "guide/replication")
// A node or device has gone back to an earlier state.
CAIRN_HEALTH_CODE(kRolledBack, "rolled_back", yes, none, "operating/recovery")
// A rotation of the secrets is running, was interrupted, or has failed.
CAIRN_HEALTH_CODE(kRotationUnfinished, "rotation_unfinished", no, none, "operating/rotation")
// Fragments of one stripe share a device or a failure domain.
CAIRN_HEALTH_CODE(kSetsCrowded, "sets_crowded", yes, none, "operating/erasure")
// Sets of a coded pool lack fragments.
CAIRN_HEALTH_CODE(kSetsDegraded, "sets_degraded", yes, none, "runbooks/failed-disk")
// Sets have fewer than K complete positions, and need an absent device.
CAIRN_HEALTH_CODE(kSetsIncomplete, "sets_incomplete", yes, none, "operating/erasure")
// Sets of a coded pool have fewer than K readable positions.
CAIRN_HEALTH_CODE(kSetsUnavailable, "sets_unavailable", yes, none, "operating/erasure")
// Sets are comparing their fragments after a restart.
CAIRN_HEALTH_CODE(kSetsUnchecked, "sets_unchecked", yes, none, "operating/erasure")
// A node can't log in to a domain controller.
CAIRN_HEALTH_CODE(kSmbDomainFailed, "smb_domain_failed", yes, none, "guide/domain")
// Samba does not serve on a node.
CAIRN_HEALTH_CODE(kSmbFailed, "smb_failed", yes, none, "guide/smb")
// The computer account's password can't be changed.
CAIRN_HEALTH_CODE(kSmbPasswordUnchanged, "smb_password_unchanged", no, none, "guide/domain")
// A schedule's last snapshot failed.
CAIRN_HEALTH_CODE(kSnapshotFailed, "snapshot_failed", yes, none, "operating/backups")
// A standby can't find or apply new backups.
CAIRN_HEALTH_CODE(kStandbyFailed, "standby_failed", yes, none, "operating/backups")
// Admin tokens expire within 14 days, or have expired.
CAIRN_HEALTH_CODE(kTokenExpiring, "token_expiring", no, none, "operating/tokens")
// A bucket is not fully replicated, although a remote exists.
CAIRN_HEALTH_CODE(kUnreplicatedBuckets, "unreplicated_buckets", no, none, "guide/replication")
// Groups of a removed pool have no leader.
CAIRN_HEALTH_CODE(kUnusedGroupsDown, "unused_groups_down", yes, none, "runbooks/lost-quorum")
// A volume may have lost ranges or writes. Unhealthy unless it is a backup job's temporary volume.
CAIRN_HEALTH_CODE(kVolumeDataLost, "volume_data_lost", depends, certain, "guide/after-a-loss")
// A node serves no NVMe and iSCSI hosts. Unhealthy unless it only lacks a gateway number.
CAIRN_HEALTH_CODE(kVolumesNotServed, "volumes_not_served", depends, none, "runbooks/failed-node")
// A webhook keeps failing, and its events wait.
CAIRN_HEALTH_CODE(kWebhookFailing, "webhook_failing", yes, none, "guide/notifications")
