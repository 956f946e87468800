// StoredMap: the cluster map in etcd, whose requests are limited to 1.5 MiB. Blocks, as its client does.
//
//   /cairn/map                         the head, which names what follows; in format 1, the whole map
//   /cairn/snapshots/EPOCH-CRC/PIECE   the whole map of an earlier epoch, in pieces
//   /cairn/deltas/EPOCH                what leads to that epoch from the one before, for each since the snapshot
//
// A change is one transaction on the condition that the head is unchanged. When the deltas have become too many, the
// pieces of a new snapshot are written first; they mean nothing until the head names them, and the transaction that
// does so deletes all earlier ones.
#pragma once

#include <cstdint>
#include <string>

#include "cluster/etcd/client.h"
#include "control/cluster_map.h"
#include "upgrade/migration.h"

namespace cairn::cluster {

class StoredMap {
 public:
  static constexpr uint64_t kMaxDeltas = 256;

  // `client` outlives it.
  explicit StoredMap(EtcdClient& client) : client_(client) {}

  // A map that this node has by other means, so that read() needs only the changes since.
  void offer(const control::ClusterMap& map);
  // Brings map() to what etcd has. Errors: unavailable, corrupt, unsupported.
  Result<void> read();
  const control::ClusterMap& map() const { return map_; }
  // After read(): map() was raised from an old format, which etcd keeps until the next replace().
  bool is_old() const { return !has_current_format_; }
  // After read(). False: etcd's map has changed since. After an error, the outcome is unknown.
  Result<bool> replace(const control::ClusterMap& next);
  // Into an empty etcd. False: it has a map.
  Result<bool> create(const control::ClusterMap& map);

 private:
  struct Head {
    Id128 cluster{};
    uint64_t epoch = 0;
    uint64_t snapshot_epoch = 0;
    uint32_t snapshot_checksum = 0;
    uint32_t snapshot_pieces = 0;  // 0: there is no head, but a whole map or nothing
    uint64_t delta_bytes = 0;

    std::string encode() const;
    static Result<Head> decode(std::string_view bytes);
    std::string piece_key(uint32_t piece) const;
  };

  Result<void> load(const EtcdClient::Item& item);
  Result<upgrade::RaisedMap> read_map(const Head& head);
  Result<upgrade::RaisedMap> read_snapshot(const Head& head);
  Result<upgrade::RaisedMap> read_deltas(control::ClusterMap base, uint64_t epoch);
  Result<bool> write_snapshot(const control::ClusterMap& next, EtcdClient::Writes writes);

  EtcdClient& client_;
  control::ClusterMap map_;
  // Of /cairn/map at the last read(). 0: map_ may be another than etcd had then.
  uint64_t revision_ = 0;
  Head head_;
  bool has_current_format_ = false;  // etcd was seen with a map that needs no raising, and never goes back
};

}  // namespace cairn::cluster
