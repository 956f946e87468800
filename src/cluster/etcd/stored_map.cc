#include "cluster/etcd/stored_map.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/crc32c.h"
#include "cluster/messages.pb.h"
#include "control/map_delta.h"
#include "control/sealed_message.h"

namespace cairn::cluster {
namespace {

constexpr const char* kMapKey = "/cairn/map";
// The seal of a map with a version that no map has, so that an older release asks to be upgraded.
constexpr uint8_t kHeadSeal = 1;
constexpr uint8_t kHeadVersion = 0x80;
constexpr size_t kEtcdValueBytes = size_t{1} << 20;
constexpr uint64_t kMaxDeltaBytes = uint64_t{4} << 20;  // of all since the snapshot, which one response must hold
constexpr int kReadAttempts = 3;

// Both sort by epoch.
std::string delta_key(uint64_t epoch) { return fmt::format("/cairn/deltas/{:016x}", epoch); }
std::string snapshot_key(uint64_t epoch) { return fmt::format("/cairn/snapshots/{:016x}", epoch); }

Error replaced_meanwhile() { return {Errc::busy, "the cluster map in etcd keeps changing while it is read"}; }

}  // namespace

std::string StoredMap::Head::encode() const {
  proto::MapHead message;
  message.set_cluster(control::id_bytes(cluster));
  message.set_epoch(epoch);
  message.set_snapshot_epoch(snapshot_epoch);
  message.set_snapshot_checksum(snapshot_checksum);
  message.set_snapshot_pieces(snapshot_pieces);
  message.set_delta_bytes(delta_bytes);
  return control::seal_message(kHeadSeal, kHeadVersion, message);
}

Result<StoredMap::Head> StoredMap::Head::decode(std::string_view bytes) {
  constexpr std::string_view kWhat = "cluster map";
  TRY(const auto message, control::unseal_message<proto::MapHead>(kHeadSeal, kHeadVersion, kWhat, bytes));
  TRY(const Id128 cluster, control::parse_id(message.cluster(), kWhat));
  return Head{.cluster = cluster,
              .epoch = message.epoch(),
              .snapshot_epoch = message.snapshot_epoch(),
              .snapshot_checksum = message.snapshot_checksum(),
              .snapshot_pieces = message.snapshot_pieces(),
              .delta_bytes = message.delta_bytes()};
}

// With the checksum, because two nodes may write different maps for one epoch before one of them wins.
std::string StoredMap::Head::piece_key(uint32_t piece) const {
  return fmt::format("{}-{:08x}/{}", snapshot_key(snapshot_epoch), snapshot_checksum, piece);
}

void StoredMap::offer(const control::ClusterMap& map) {
  if (map.epoch <= map_.epoch && map.etcd_generation == map_.etcd_generation) return;
  map_ = map;
  revision_ = 0;
}

Result<void> StoredMap::read() {
  for (int attempt = 0; attempt < kReadAttempts; ++attempt) {
    TRY(const auto items, client_.get(kMapKey, false, revision_));
    if (items.empty()) return revision_ == 0 ? Error(Errc::corrupt, "etcd holds no cluster map") : Result<void>();
    if (Result<void> loaded = load(items.front()); loaded.code() != Errc::busy) return loaded;
  }
  // A piece or a delta that is missing each time is probably lost.
  return Error(Errc::corrupt, replaced_meanwhile().message());
}

Result<void> StoredMap::load(const EtcdClient::Item& item) {
  const bool is_whole = control::unseal(kHeadSeal, kHeadVersion - 1, "", item.value).has_value();
  Head head;
  if (!is_whole) {
    TRY(head, Head::decode(item.value));
  }
  if (is_whole || is_old() || map_.cluster != head.cluster || map_.epoch != head.epoch) {
    TRY(upgrade::RaisedMap read, is_whole ? upgrade::read_map(item.value) : read_map(head));
    has_current_format_ = !read.was_old();
    map_ = std::move(read.map);
  }
  head_ = head;
  revision_ = item.modified;
  return {};
}

Result<upgrade::RaisedMap> StoredMap::read_map(const Head& head) {
  // The delta that leads to the snapshot's epoch is kept, if it was small enough.
  if (map_.epoch + 1 >= head.snapshot_epoch && map_.epoch <= head.epoch) {
    control::ClusterMap base = map_;
    // The last delta is read in any case: an offered map may have been raised, and does not tell etcd's format.
    base.epoch = std::min(base.epoch, head.epoch - 1);
    auto map = read_deltas(std::move(base), head.epoch);
    if (map || map.code() == Errc::unavailable) return map;
  }
  TRY(upgrade::RaisedMap snapshot, read_snapshot(head));
  if (snapshot.map.epoch == head.epoch) return snapshot;
  return read_deltas(std::move(snapshot.map), head.epoch);
}

Result<upgrade::RaisedMap> StoredMap::read_snapshot(const Head& head) {
  std::string bytes;
  for (uint32_t piece = 0; piece < head.snapshot_pieces; ++piece) {
    TRY(const auto items, client_.get(head.piece_key(piece), false));
    if (items.empty()) return replaced_meanwhile();
    bytes += items.front().value;
  }
  return upgrade::read_map(bytes);
}

Result<upgrade::RaisedMap> StoredMap::read_deltas(control::ClusterMap base, uint64_t epoch) {
  TRY(auto items, client_.get_range(delta_key(base.epoch + 1), delta_key(epoch + 1)));
  if (items.size() != epoch - base.epoch) return replaced_meanwhile();
  std::vector<std::string> deltas;
  deltas.reserve(items.size());
  for (EtcdClient::Item& item : items) deltas.push_back(std::move(item.value));
  TRY(control::ClusterMap map, control::apply_deltas(std::move(base), deltas));
  return upgrade::raise_map(std::move(map));
}

Result<bool> StoredMap::create(const control::ClusterMap& map) {
  map_ = map;
  revision_ = 0;
  return write_snapshot(map, {});
}

Result<bool> StoredMap::replace(const control::ClusterMap& next) {
  ASSERT(revision_ != 0);
  ASSERT(next.epoch == map_.epoch + 1);
  EtcdClient::Writes writes;
  if (head_.snapshot_pieces == 0) return write_snapshot(next, {});
  std::string delta = control::diff(map_, next);
  Head head = head_;
  head.epoch = next.epoch;
  head.delta_bytes += delta.size();
  if (delta.size() > kEtcdValueBytes) return write_snapshot(next, {});
  writes.puts.emplace_back(delta_key(next.epoch), std::move(delta));
  if (head.epoch - head.snapshot_epoch > kMaxDeltas || head.delta_bytes > kMaxDeltaBytes) {
    return write_snapshot(next, std::move(writes));
  }
  writes.puts.emplace_back(kMapKey, head.encode());
  return client_.write_if(kMapKey, revision_, writes);
}

Result<bool> StoredMap::write_snapshot(const control::ClusterMap& next, EtcdClient::Writes writes) {
  const std::string bytes = next.encode();
  Head head{.cluster = next.cluster,
            .epoch = next.epoch,
            .snapshot_epoch = next.epoch,
            .snapshot_checksum = crc32c(bytes.data(), bytes.size())};
  for (size_t at = 0; at < bytes.size(); at += kEtcdValueBytes) {
    const EtcdClient::Writes piece{
        .puts = {{head.piece_key(head.snapshot_pieces++), bytes.substr(at, kEtcdValueBytes)}}};
    TRY(const bool written, client_.write_if(kMapKey, revision_, piece));
    if (!written) return false;
  }
  writes.puts.emplace_back(kMapKey, head.encode());
  writes.deletes = {{snapshot_key(0), snapshot_key(next.epoch)}, {delta_key(0), delta_key(next.epoch)}};
  TRY(const bool written, client_.write_if(kMapKey, revision_, writes));
  // etcd compacts by itself only every five minutes, in which large snapshots could fill its quota.
  if (written && revision_ != 0) (void)client_.compact(revision_);
  return written;
}

}  // namespace cairn::cluster
