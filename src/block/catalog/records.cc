#include "block/catalog/records.h"

#include <fmt/core.h>

#include "base/big_endian.h"
#include "block/catalog/records.pb.h"
#include "control/sealed_message.h"

namespace cairn::block {
namespace {

using control::id_bytes;
using control::parse_id;

// Apart from those of the object layer, which stand in the same map.
enum class RecordType : uint8_t { volume = 32, snapshot = 33, layer = 34, target = 35, reservations = 36 };
constexpr uint8_t kRecordVersion = 1;
// Of volumes and layers outside the default pool, whose family is too large for a release that has no pools.
constexpr uint8_t kPooledRecordVersion = 2;
// Of narrow volumes and their layers, whose chunks an earlier release would look for in the wrong groups.
constexpr uint8_t kNarrowRecordVersion = 3;
// Of closed targets, which a gateway that ignored the field would open.
constexpr uint8_t kClosedTargetVersion = 2;

std::string seal(RecordType type, const google::protobuf::MessageLite& message, LayerId layer = {}) {
  if (layer.window()) return control::seal_message(type, kNarrowRecordVersion, message);
  return control::seal_message(type, layer.pool() == control::kDefaultPool ? kRecordVersion : kPooledRecordVersion,
                               message);
}

template <typename Message>
Result<Message> unseal(RecordType type, std::string_view what, std::string_view bytes) {
  const bool has_pool = type == RecordType::volume || type == RecordType::layer;
  const uint8_t otherwise = type == RecordType::target ? kClosedTargetVersion : kRecordVersion;
  return control::unseal_message<Message>(type, has_pool ? kNarrowRecordVersion : otherwise, what, bytes);
}

template <typename Message>
void encode_labels(const ResourceLabels& labels, Message& out) {
  for (const auto& [name, value] : labels) {
    proto::Label& label = *out.add_labels();
    label.set_name(name);
    label.set_value(value);
  }
}

template <typename Message>
ResourceLabels decode_labels(const Message& in) {
  ResourceLabels labels;
  for (const proto::Label& label : in.labels()) labels.emplace(label.name(), label.value());
  return labels;
}

bool is_size(uint64_t bytes, uint32_t block_bytes) {
  return (block_bytes == 512 || block_bytes == 4096) && bytes > 0 && bytes <= kMaxVolumeBytes &&
         bytes % block_bytes == 0;
}

}  // namespace

std::string VolumeRecord::encode() const {
  proto::Volume out;
  out.set_id(id_bytes(id));
  out.set_name(name);
  out.set_bytes(bytes);
  out.set_block_bytes(block_bytes);
  out.set_family(layer.family);
  out.set_layer(layer.number);
  out.set_created_unix_ns(created_unix_ns);
  out.set_source(source);
  if (!source_id.is_zero()) out.set_source_id(id_bytes(source_id));
  out.set_iops(limits.iops);
  out.set_burst_iops(limits.burst_iops);
  out.set_bytes_per_second(limits.bytes_per_second);
  out.set_burst_bytes_per_second(limits.burst_bytes_per_second);
  encode_labels(labels, out);
  out.set_width(width);
  out.set_has_explicit_width(has_explicit_width);
  return seal(RecordType::volume, out, layer);
}

Result<VolumeRecord> VolumeRecord::decode(std::string_view bytes) {
  constexpr std::string_view kWhat = "a volume's record";
  TRY(const auto in, unseal<proto::Volume>(RecordType::volume, kWhat, bytes));
  VolumeRecord out{.name = in.name(),
                   .bytes = in.bytes(),
                   .block_bytes = in.block_bytes(),
                   .layer = {in.family(), in.layer()},
                   .created_unix_ns = in.created_unix_ns(),
                   .source = in.source(),
                   .limits = {.iops = in.iops(),
                              .burst_iops = in.burst_iops(),
                              .bytes_per_second = in.bytes_per_second(),
                              .burst_bytes_per_second = in.burst_bytes_per_second()},
                   .labels = decode_labels(in),
                   .width = in.width(),
                   .has_explicit_width = in.has_explicit_width()};
  TRY(out.id, parse_id(in.id(), kWhat));
  if (!in.source_id().empty()) {
    TRY(out.source_id, parse_id(in.source_id(), kWhat));
  }
  if (!is_size(out.bytes, out.block_bytes) || !is_valid_family(out.layer.family) || out.layer.number == 0 ||
      !check(out.limits)) {
    return Error(Errc::corrupt, fmt::format("{}: invalid field values", kWhat));
  }
  return out;
}

std::string SnapshotRecord::key() const { return "vs/" + id_bytes(volume) + name; }

std::string SnapshotRecord::encode() const {
  proto::Snapshot out;
  out.set_volume(id_bytes(volume));
  out.set_name(name);
  out.set_layer(layer);
  out.set_bytes(bytes);
  out.set_created_unix_ns(created_unix_ns);
  encode_labels(labels, out);
  return seal(RecordType::snapshot, out);
}

Result<SnapshotRecord> SnapshotRecord::decode(std::string_view bytes) {
  constexpr std::string_view kWhat = "a snapshot's record";
  TRY(const auto in, unseal<proto::Snapshot>(RecordType::snapshot, kWhat, bytes));
  SnapshotRecord out{.name = in.name(),
                     .layer = in.layer(),
                     .bytes = in.bytes(),
                     .created_unix_ns = in.created_unix_ns(),
                     .labels = decode_labels(in)};
  TRY(out.volume, parse_id(in.volume(), kWhat));
  if (out.layer == 0 || out.bytes == 0 || out.bytes > kMaxVolumeBytes) {
    return Error(Errc::corrupt, fmt::format("{}: invalid field values", kWhat));
  }
  return out;
}

std::string LayerRecord::key() const {
  struct {
    Be64 family;
    Be32 number;
  } const place{id.family, id.number};
  return "vl/" + std::string(reinterpret_cast<const char*>(&place), sizeof place);
}

std::string LayerRecord::encode() const {
  proto::Layer out;
  out.set_family(id.family);
  out.set_number(id.number);
  out.set_parent(parent);
  out.set_since(since);
  return seal(RecordType::layer, out, id);
}

Result<LayerRecord> LayerRecord::decode(std::string_view bytes) {
  constexpr std::string_view kWhat = "a layer's record";
  TRY(const auto in, unseal<proto::Layer>(RecordType::layer, kWhat, bytes));
  const LayerRecord out{.id = {in.family(), in.number()}, .parent = in.parent(), .since = in.since()};
  // Parents are older: so nobody is their own ancestor.
  if (!is_valid_family(out.id.family) || out.parent >= out.id.number) {
    return Error(Errc::corrupt, fmt::format("{}: invalid field values", kWhat));
  }
  return out;
}

std::string TargetRecord::encode() const {
  proto::Target out;
  out.set_id(id_bytes(id));
  out.set_name(name);
  for (const auto& [number, volume] : members) {
    proto::Member& member = *out.add_members();
    member.set_number(number);
    member.set_volume(id_bytes(volume));
    member.set_exclusive(exclusive.contains(volume));
  }
  for (const HostEntry& entry : hosts) {
    proto::Host& host = *out.add_hosts();
    host.set_name(entry.name);
    host.set_secret(entry.secret);
    host.set_target_secret(entry.target_secret);
    host.set_tls_key(entry.tls_key);
  }
  out.set_name_tag(name_tag);
  for (const RetiredNumber& one : retired) {
    proto::Member& member = *out.add_retired();
    member.set_number(one.number);
    member.set_volume(id_bytes(one.volume));
  }
  out.set_closed(closed);
  encode_labels(labels, out);
  return control::seal_message(RecordType::target, closed ? kClosedTargetVersion : kRecordVersion, out);
}

Result<TargetRecord> TargetRecord::decode(std::string_view bytes) {
  constexpr std::string_view kWhat = "a target's record";
  TRY(const auto in, unseal<proto::Target>(RecordType::target, kWhat, bytes));
  TargetRecord out{.name = in.name(), .closed = in.closed(), .labels = decode_labels(in)};
  TRY(out.id, parse_id(in.id(), kWhat));
  for (const proto::Member& member : in.members()) {
    TRY(const Id128 volume, parse_id(member.volume(), kWhat));
    if (member.number() == 0) return Error(Errc::corrupt, fmt::format("{}: a volume has no namespace number", kWhat));
    if (out.members.emplace(member.number(), volume).second && member.exclusive()) out.exclusive.insert(volume);
  }
  for (const proto::Host& host : in.hosts()) {
    out.hosts.push_back({host.name(), host.secret(), host.target_secret(), host.tls_key()});
  }
  out.name_tag = in.name_tag();
  for (const proto::Member& member : in.retired()) {
    TRY(const Id128 volume, parse_id(member.volume(), kWhat));
    out.retired.push_back({member.number(), volume});
  }
  return out;
}

std::string ReservationRecord::key() const { return "vr/" + id_bytes(volume); }

std::string ReservationRecord::encode() const {
  proto::Reservations out;
  out.set_generation(state.generation);
  out.set_type(static_cast<uint32_t>(state.type));
  out.set_holder(state.holder);
  for (const Registrant& entry : state.registrants) {
    proto::Registrant& registrant = *out.add_registrants();
    registrant.set_host(entry.host);
    registrant.set_key(entry.key);
  }
  out.set_keep_through_power_loss(state.keep_through_power_loss);
  return seal(RecordType::reservations, out);
}

Result<ReservationRecord> ReservationRecord::decode(std::string_view key, std::string_view bytes) {
  constexpr std::string_view kWhat = "a record of reservations";
  TRY(const auto in, unseal<proto::Reservations>(RecordType::reservations, kWhat, bytes));
  if (in.type() > static_cast<uint32_t>(ReservationType::exclusive_access_all)) {
    return Error(Errc::corrupt, fmt::format("{}: invalid field values", kWhat));
  }
  TRY(const Id128 volume, parse_id(key.substr(3), kWhat));
  ReservationRecord out{.volume = volume,
                        .state = {.generation = in.generation(),
                                  .type = static_cast<ReservationType>(in.type()),
                                  .holder = in.holder(),
                                  .keep_through_power_loss = in.keep_through_power_loss()}};
  for (const proto::Registrant& registrant : in.registrants()) {
    out.state.registrants.push_back({registrant.host(), registrant.key()});
  }
  return out;
}

std::string key_of(const Record& record) {
  return std::visit([](const auto& one) { return one.key(); }, record);
}

std::string encode(const Record& record) {
  return std::visit([](const auto& one) { return one.encode(); }, record);
}

Result<Record> decode_record(std::string_view key, std::string_view bytes) {
  const std::string_view kind = key.substr(0, 3);
  if (kind == "vv/") return VolumeRecord::decode(bytes);
  if (kind == "vs/") return SnapshotRecord::decode(bytes);
  if (kind == "vl/") return LayerRecord::decode(bytes);
  if (kind == "vt/") return TargetRecord::decode(bytes);
  if (kind == "vr/") return ReservationRecord::decode(key, bytes);
  return Error(Errc::unsupported, "the volume catalog has a record type that this release does not support");
}

}  // namespace cairn::block
