#include "object/records.h"

#include <fmt/core.h>

#include <algorithm>
#include <span>

#include "base/endian.h"
#include "base/hex.h"
#include "control/sealed_message.h"
#include "object/records/record_fields.h"

namespace cairn::object {
namespace {

using Type = RecordType;
// Of an object's record whose bytes stand beside it: a release that doesn't know this would look for chunks.
constexpr uint8_t kBesideVersion = 2;
// Of a bucket's record with a range: a release that doesn't know this would take it for the whole index.
constexpr uint8_t kRangeVersion = 4;
constexpr size_t kMd5Bytes = 16;

template <size_t N>
std::span<std::byte> writable(std::array<uint8_t, N>& bytes) {
  return std::as_writable_bytes(std::span(bytes));
}

std::string_view view(const Id128& id) { return {reinterpret_cast<const char*>(id.bytes.data()), id.bytes.size()}; }

// Zero stands as an empty field.
template <typename Id>
Result<Id> parse_id(std::string_view bytes, std::string_view what) {
  if (bytes.empty()) return Id{};
  return control::parse_id<Id>(bytes, what);
}

void set_data(proto::Data& out, const DataRef& data) {
  out.set_id(std::string(data.id.view()));
  out.set_size(data.size);
  out.set_fragment_units(data.striping.fragment_bytes / engine::kUnitBytes);
  out.set_last_fragment_units(data.striping.last_fragment_bytes / engine::kUnitBytes);
  if (!data.first_id.is_zero()) out.set_first_id(std::string(data.first_id.view()));
}

bool needs_placed_version(const DataRef& data) { return data.striping || !data.first_id.is_zero(); }

Result<erasure::Striping> get_striping(uint32_t units, uint32_t last_units, std::string_view what) {
  if (units > erasure::kFragmentBytes / engine::kUnitBytes || last_units > units || (last_units == 0 && units > 0))
    return Error(Errc::corrupt, fmt::format("{}: invalid fragment size", what));
  return erasure::Striping{units * engine::kUnitBytes, last_units * engine::kUnitBytes};
}

// The largest object or part: chunk numbers have 32 bits, which is far beyond anything a protocol allows.
constexpr uint64_t kMaxData = uint64_t{1} << 53;

void set_hold(proto::Hold& out, const DataHold& hold) {
  out.set_home(std::string(view(hold.home)));
  out.set_id(std::string(hold.id.view()));
}

Result<std::optional<DataHold>> get_hold(const auto& message, std::string_view what) {
  if (!message.has_hold()) return std::optional<DataHold>();
  TRY(const Id128 home, parse_id<Id128>(message.hold().home(), what));
  TRY(const DataId id, parse_id<DataId>(message.hold().id(), what));
  return std::optional(DataHold{home, id});
}

Result<DataRef> get_data(const proto::Data& in, std::string_view what) {
  DataRef data;
  TRY(data.id, parse_id<DataId>(in.id(), what));
  if (in.size() > kMaxData) return Error(Errc::corrupt, fmt::format("{}: invalid size", what));
  data.size = in.size();
  TRY(data.striping, get_striping(in.fragment_units(), in.last_fragment_units(), what));
  TRY(data.first_id, parse_id<DataId>(in.first_id(), what));
  return data;
}

bool is_md5_hex(std::string_view etag) {
  return etag.size() == 2 * kMd5Bytes &&
         std::ranges::all_of(etag, [](char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f'); });
}

std::string id_or_empty(const Id128& id) { return id.is_zero() ? std::string() : std::string(view(id)); }

void set_range(proto::IndexRange& out, const IndexRange& range) {
  out.set_bucket(id_or_empty(range.bucket));
  out.set_begin(range.begin);
  out.set_end(range.end);
  out.set_next(id_or_empty(range.next));
  out.set_received_versions(range.received.versions);
  out.set_received_bytes(range.received.bytes);
  out.set_source(id_or_empty(range.source));
  out.set_target(id_or_empty(range.target));
  out.set_versions_to_move(range.versions_to_move);
  out.set_moving_begin(range.moving_begin);
  out.set_moving_end(range.moving_end);
  out.set_moving_versions(range.moving.versions);
  out.set_moving_bytes(range.moving.bytes);
  out.set_cancelled(range.cancelled);
  out.set_copied_from(range.copied_from);
  out.set_closed(range.closed);
  out.set_lost_begin(range.lost.begin);
  out.set_lost_end(range.lost.end);
}

Result<IndexRange> get_range(const proto::IndexRange& in) {
  constexpr std::string_view kWhat = "index range";
  IndexRange range{.begin = in.begin(),
                   .end = in.end(),
                   .received = {in.received_versions(), in.received_bytes()},
                   .versions_to_move = in.versions_to_move(),
                   .moving_begin = in.moving_begin(),
                   .moving_end = in.moving_end(),
                   .moving = {in.moving_versions(), in.moving_bytes()},
                   .cancelled = in.cancelled(),
                   .copied_from = in.copied_from(),
                   .closed = in.closed(),
                   .lost = {in.lost_begin(), in.lost_end()}};
  TRY(range.bucket, parse_id<Id128>(in.bucket(), kWhat));
  TRY(range.next, parse_id<Id128>(in.next(), kWhat));
  TRY(range.source, parse_id<Id128>(in.source(), kWhat));
  TRY(range.target, parse_id<Id128>(in.target(), kWhat));
  if (range.end.empty() != range.next.is_zero()) return Error(Errc::corrupt, "index range: its end has no successor");
  return range;
}

}  // namespace

std::string BucketRecord::encode() const {
  proto::Bucket message;
  message.set_id(std::string(view(id)));
  message.set_name(info.name);
  message.set_owner(info.owner);
  message.set_created_unix_ns(info.created_unix_ns);
  if (info.user != access::kAdministrator) message.set_user(info.user);
  message.set_revision(revision);
  message.set_counted(counted);
  message.set_counted_below(counted_below);
  if (range != IndexRange()) set_range(*message.mutable_range(), range);
  for (const control::PoolId pool : info.earlier_pools) message.add_earlier_pools(pool.value);
  if (info.data_pool) {
    message.set_data_pool(info.data_pool->value);
    return seal(Type::bucket, message, kPlacedVersion);
  }
  if (message.has_range()) return seal(Type::bucket, message, kRangeVersion);
  const bool extended = !message.user().empty() || revision > 0 || counted || !counted_below.empty();
  return seal(Type::bucket, message, extended ? kExtendedVersion : kRecordVersion);
}

Result<BucketRecord> BucketRecord::decode(std::string_view bytes) {
  TRY(const auto message, unseal<proto::Bucket>(Type::bucket, "bucket record", bytes, kPlacedVersion));
  BucketRecord record;
  TRY(record.id, parse_id<Id128>(message.id(), "bucket record"));
  record.info = {.name = message.name(), .owner = message.owner(), .created_unix_ns = message.created_unix_ns()};
  if (!message.user().empty()) record.info.user = message.user();
  if (message.data_pool() >= control::kMaxPools) return Error(Errc::corrupt, "bucket record: invalid pool");
  if (message.has_data_pool()) record.info.data_pool = control::PoolId(static_cast<uint8_t>(message.data_pool()));
  for (const uint32_t pool : message.earlier_pools()) {
    if (pool >= control::kMaxPools) return Error(Errc::corrupt, "bucket record: invalid pool");
    record.info.earlier_pools.emplace(static_cast<uint8_t>(pool));
  }
  record.revision = message.revision();
  record.counted = message.counted();
  record.counted_below = message.counted_below();
  TRY(record.range, get_range(message.range()));
  return record;
}

ObjectInfo ObjectRecord::to_info(std::string key) const {
  return {.key = std::move(key),
          .size = data.size,
          .etag = etag,
          .modified_unix_ns = modified_unix_ns,
          .attributes = attributes,
          .checksum = checksum,
          .parts = {},
          .version = version(),
          .encryption = encryption,
          .delete_marker = delete_marker,
          .sequence = sequence,
          .replication = replication};
}

std::string ObjectRecord::encode() const {
  proto::Object message;
  set_data(*message.mutable_data(), data);
  message.set_etag(etag);
  message.set_modified_unix_ns(modified_unix_ns);
  set_attributes(*message.mutable_attributes(), attributes);
  if (checksum) set_checksum(*message.mutable_checksum(), *checksum);
  message.set_part_count(part_count);
  if (!upload.is_zero()) message.set_upload(std::string(view(upload)));
  if (beside_crc) message.set_beside_crc32c(*beside_crc);
  message.set_sequence(sequence);
  message.set_versioned(versioned);
  message.set_delete_marker(delete_marker);
  message.set_replication_state(std::to_underlying(replication.state));
  message.set_replication_edits(replication.edits);
  if (!replication.origin.empty()) message.set_replica_origin(replication.origin);
  if (!replication.earlier_states.empty()) message.set_earlier_states(replication.earlier_states);
  message.set_replica_received_unix_ns(replication.received_unix_ns);
  message.set_needs_read_back(replication.needs_read_back);
  message.set_expired_sequence(replication.expired_sequence);
  message.set_original(replication.original);
  if (encryption.mode != EncryptionMode::none) set_encryption(*message.mutable_encryption(), encryption);
  if (hold) {
    set_hold(*message.mutable_hold(), *hold);
    return seal(Type::object, message, kSharedVersion);
  }
  if (needs_placed_version(data) || !attributes.storage_class.empty())
    return seal(Type::object, message, kPlacedVersion);
  const bool extended = sequence > 0 || message.has_encryption() || is_extended(attributes);
  return seal(Type::object, message, extended ? kExtendedVersion : beside_crc ? kBesideVersion : kRecordVersion);
}

Result<ObjectRecord> ObjectRecord::decode(std::string_view bytes) {
  constexpr std::string_view kWhat = "object record";
  TRY(const auto message, unseal<proto::Object>(Type::object, kWhat, bytes, kSharedVersion));
  ObjectRecord record;
  TRY(record.hold, get_hold(message, kWhat));
  TRY(record.data, get_data(message.data(), kWhat));
  TRY(record.upload, parse_id<Id128>(message.upload(), kWhat));
  record.etag = message.etag();
  record.modified_unix_ns = message.modified_unix_ns();
  TRY(record.attributes, get_attributes(message.attributes()));
  TRY(record.encryption, get_encryption(message.encryption()));
  record.sequence = message.sequence();
  record.versioned = message.versioned();
  record.delete_marker = message.delete_marker();
  TRY(record.replication.state, get_enum(message.replication_state(), ReplicationState::replica));
  record.replication.edits = message.replication_edits();
  record.replication.origin = message.replica_origin();
  record.replication.earlier_states = message.earlier_states();
  record.replication.received_unix_ns = message.replica_received_unix_ns();
  record.replication.needs_read_back = message.needs_read_back();
  record.replication.expired_sequence = message.expired_sequence();
  record.replication.original = message.original();
  if (message.has_checksum()) record.checksum = get_checksum(message.checksum());
  record.part_count = message.part_count();
  if (message.has_beside_crc32c()) record.beside_crc = message.beside_crc32c();
  return record;
}

std::vector<DataRef> PartTable::runs() const {
  std::vector<DataRef> runs(parts.size());
  std::ranges::transform(parts, runs.begin(), &TablePart::data);
  return runs;
}

Result<std::string> PartTable::encode() const {
  proto::PartTable message;
  bool all_md5 = true;
  size_t checksum_bytes = parts.empty() || !parts.front().checksum ? 0 : parts.front().checksum->value.size();
  bool any_checksum = false;
  for (const TablePart& part : parts) {
    message.mutable_data_ids()->append(part.data.id.view());
    message.add_sizes(part.data.size);
    message.add_numbers(part.number);
    all_md5 = all_md5 && is_md5_hex(part.etag);
    if (!part.checksum || part.checksum->value.size() != checksum_bytes) checksum_bytes = 0;
    if (!part.checksum) continue;
    if (!any_checksum) {
      any_checksum = true;
      message.set_checksum_algorithm(part.checksum->algorithm);
      message.set_full_object_checksums(part.checksum->full_object);
    } else if (part.checksum->algorithm != message.checksum_algorithm()) {
      return Error(Errc::invalid_argument,
                   fmt::format("part {}: the checksum uses a different algorithm", part.number));
    }
  }
  message.set_checksum_bytes(static_cast<uint32_t>(checksum_bytes));
  for (const TablePart& part : parts) {
    if (all_md5) {
      std::array<uint8_t, kMd5Bytes> md5;
      ASSERT(from_hex(part.etag, writable(md5)));
      message.mutable_md5_etags()->append(reinterpret_cast<const char*>(md5.data()), md5.size());
    } else {
      message.add_etags(part.etag);
    }
    if (checksum_bytes > 0) {
      message.mutable_checksums()->append(part.checksum->value);
    } else if (any_checksum) {
      message.add_checksum_list(part.checksum ? part.checksum->value : std::string());
    }
  }
  const bool any_coded = std::ranges::any_of(parts, [](const TablePart& part) { return bool{part.data.striping}; });
  const bool any_copied =
      std::ranges::any_of(parts, [](const TablePart& part) { return !part.data.first_id.is_zero(); });
  for (const TablePart& part : parts) {
    if (any_copied) message.mutable_first_ids()->append(part.data.first_id.view());
    if (!any_coded) continue;
    message.add_fragment_units(part.data.striping.fragment_bytes / engine::kUnitBytes);
    message.add_last_fragment_units(part.data.striping.last_fragment_bytes / engine::kUnitBytes);
  }
  return seal(Type::part_table, message, any_coded || any_copied ? kPlacedVersion : kRecordVersion);
}

Result<PartTable> PartTable::decode(std::string_view bytes) {
  TRY(const auto message, unseal<proto::PartTable>(Type::part_table, "part table", bytes, kPlacedVersion));
  const auto count = static_cast<size_t>(message.numbers_size());
  const bool all_md5 = message.etags_size() == 0;
  const size_t checksum_bytes = message.checksum_bytes();
  const bool listed = message.checksum_list_size() > 0;
  const bool any_coded = message.fragment_units_size() > 0;
  const bool any_copied = !message.first_ids().empty();
  if (message.data_ids().size() != count * sizeof(DataId) || static_cast<size_t>(message.sizes_size()) != count ||
      (all_md5 ? message.md5_etags().size() != count * kMd5Bytes
               : static_cast<size_t>(message.etags_size()) != count) ||
      checksum_bytes > message.checksums().size() || message.checksums().size() != count * checksum_bytes ||
      (listed && static_cast<size_t>(message.checksum_list_size()) != count) ||
      (any_coded && static_cast<size_t>(message.fragment_units_size()) != count) ||
      message.last_fragment_units_size() != message.fragment_units_size() ||
      (any_copied && message.first_ids().size() != count * sizeof(DataId))) {
    return Error(Errc::corrupt, "part table: columns of different lengths");
  }
  PartTable table;
  table.parts.reserve(count);
  for (size_t i = 0; i < count; ++i) {
    const int at = static_cast<int>(i);
    TablePart part;
    part.number = message.numbers(at);
    const auto id_in = [i](std::string_view column) {
      return parse_id<DataId>(column.substr(i * sizeof(DataId), sizeof(DataId)), "part table");
    };
    TRY(part.data.id, id_in(message.data_ids()));
    if (any_copied) {
      TRY(part.data.first_id, id_in(message.first_ids()));
    }
    if (any_coded) {
      TRY(part.data.striping, get_striping(message.fragment_units(at), message.last_fragment_units(at), "part table"));
    }
    part.data.size = message.sizes(at);
    if (part.data.size > kMaxData) return Error(Errc::corrupt, "part table: invalid size");
    if (all_md5) {
      const std::string_view md5 = std::string_view(message.md5_etags()).substr(i * kMd5Bytes, kMd5Bytes);
      part.etag = to_hex(std::as_bytes(std::span(md5)));
    } else {
      part.etag = message.etags(at);
    }
    std::string_view checksum;
    if (checksum_bytes > 0) {
      checksum = std::string_view(message.checksums()).substr(i * checksum_bytes, checksum_bytes);
    } else if (listed) {
      checksum = message.checksum_list(at);
    }
    if (!checksum.empty()) {
      part.checksum = Checksum{.algorithm = message.checksum_algorithm(),
                               .value = std::string(checksum),
                               .full_object = message.full_object_checksums()};
    }
    table.parts.push_back(std::move(part));
  }
  return table;
}

std::string UploadRecord::encode() const {
  proto::Upload message;
  set_attributes(*message.mutable_attributes(), options.attributes);
  message.set_checksum_algorithm(options.checksum_algorithm);
  message.set_checksum_type(options.checksum_type);
  message.set_initiated_unix_ns(initiated_unix_ns);
  message.set_counted(counted);
  message.set_knows_policy_headers(options.policy_headers.has_value());
  if (options.policy_headers) set_pairs(*message.mutable_policy_headers(), *options.policy_headers);
  if (options.encryption.mode != EncryptionMode::none)
    set_encryption(*message.mutable_encryption(), options.encryption);
  if (!options.attributes.storage_class.empty()) return seal(Type::upload, message, kPlacedVersion);
  const bool extended = message.has_encryption() || is_extended(options.attributes);
  return seal(Type::upload, message, extended ? kExtendedVersion : kRecordVersion);
}

Result<UploadRecord> UploadRecord::decode(std::string_view bytes) {
  TRY(const auto message, unseal<proto::Upload>(Type::upload, "upload record", bytes, kPlacedVersion));
  UploadRecord record;
  record.options = {.checksum_algorithm = message.checksum_algorithm(), .checksum_type = message.checksum_type()};
  TRY(record.options.attributes, get_attributes(message.attributes()));
  TRY(record.options.encryption, get_encryption(message.encryption()));
  if (message.knows_policy_headers()) record.options.policy_headers = get_pairs(message.policy_headers());
  record.initiated_unix_ns = message.initiated_unix_ns();
  record.counted = message.counted();
  return record;
}

std::string PartRecord::encode() const {
  proto::Part message;
  set_data(*message.mutable_data(), data);
  message.set_etag(etag);
  message.set_modified_unix_ns(modified_unix_ns);
  if (checksum) set_checksum(*message.mutable_checksum(), *checksum);
  return seal(Type::part, message, needs_placed_version(data) ? kPlacedVersion : kRecordVersion);
}

Result<PartRecord> PartRecord::decode(std::string_view bytes) {
  TRY(const auto message, unseal<proto::Part>(Type::part, "part record", bytes, kPlacedVersion));
  PartRecord record;
  TRY(record.data, get_data(message.data(), "part record"));
  record.etag = message.etag();
  record.modified_unix_ns = message.modified_unix_ns();
  if (message.has_checksum()) record.checksum = get_checksum(message.checksum());
  return record;
}

std::string GarbageRecord::encode() const {
  proto::Garbage message;
  for (const DataRef& item : data) set_data(*message.add_data(), item);
  if (!bucket.is_zero()) message.set_bucket(std::string(view(bucket)));
  if (table) message.set_table(std::string(table->view()));
  if (!upload.is_zero()) message.set_upload(std::string(view(upload)));
  message.set_upload_data(upload_data);
  message.set_bucket_uploads(bucket_uploads);
  message.set_next_range(id_or_empty(next_range));
  message.set_leased_at(id_or_empty(leased_at));
  if (hold) {
    set_hold(*message.mutable_hold(), *hold);
    return seal(Type::garbage, message, kSharedVersion);
  }
  return seal(Type::garbage, message,
              std::ranges::any_of(data, needs_placed_version) ? kPlacedVersion : kRecordVersion);
}

Result<GarbageRecord> GarbageRecord::decode(std::string_view bytes) {
  constexpr std::string_view kWhat = "delete queue record";
  TRY(const auto message, unseal<proto::Garbage>(Type::garbage, kWhat, bytes, kSharedVersion));
  GarbageRecord record;
  TRY(record.hold, get_hold(message, kWhat));
  for (const proto::Data& item : message.data()) {
    TRY(record.data.emplace_back(), get_data(item, kWhat));
  }
  TRY(record.bucket, parse_id<Id128>(message.bucket(), kWhat));
  if (!message.table().empty()) {
    TRY(record.table, parse_id<DataId>(message.table(), kWhat));
  }
  TRY(record.upload, parse_id<Id128>(message.upload(), kWhat));
  record.upload_data = message.upload_data();
  record.bucket_uploads = message.bucket_uploads();
  TRY(record.next_range, parse_id<Id128>(message.next_range(), kWhat));
  TRY(record.leased_at, parse_id<Id128>(message.leased_at(), kWhat));
  return record;
}

std::string SharedDataRecord::encode() const {
  proto::SharedData message;
  message.set_holds(holds);
  for (const DataRef& run : runs) set_data(*message.add_runs(), run);
  return seal(Type::shared_data, message);
}

Result<SharedDataRecord> SharedDataRecord::decode(std::string_view bytes) {
  constexpr std::string_view kWhat = "record of shared data";
  TRY(const auto message, unseal<proto::SharedData>(Type::shared_data, kWhat, bytes));
  if (message.holds() == 0) return Error(Errc::corrupt, "a record of shared data has no holds");
  SharedDataRecord record{.holds = message.holds()};
  for (const proto::Data& run : message.runs()) {
    TRY(record.runs.emplace_back(), get_data(run, kWhat));
  }
  return record;
}

std::string SessionRecord::encode() const {
  proto::Session message;
  message.set_owner(std::string(view(owner)));
  message.set_life(std::string(view(life)));
  message.set_opened_unix_ns(opened_unix_ns);
  return seal(Type::session, message);
}

Result<SessionRecord> SessionRecord::decode(std::string_view bytes) {
  TRY(const auto message, unseal<proto::Session>(Type::session, "session record", bytes));
  SessionRecord record;
  TRY(record.owner, parse_id<Id128>(message.owner(), "session record"));
  TRY(record.life, parse_id<Id128>(message.life(), "session record"));
  record.opened_unix_ns = message.opened_unix_ns();
  return record;
}

std::string encode_access_key(const ObjectStore::AccessKey& key) {
  proto::AccessKey message;
  message.set_access_key(key.access_key);
  message.set_secret_key(key.secret_key);
  message.set_created_unix_ns(key.created_unix_ns);
  message.set_note(key.note);
  if (key.user != access::kAdministrator) message.set_user(key.user);
  if (!key.user_id.is_zero()) message.set_user_id(std::string(view(key.user_id)));
  message.set_restricted(key.restricted);
  message.set_policy(key.policy);
  message.set_expires_unix_ns(key.expires_unix_ns);
  if (key.expires_unix_ns != 0) return seal(Type::access_key, message, kIdentityVersion);
  if (!key.policy.empty()) return seal(Type::access_key, message, kLimitedVersion);
  return seal(Type::access_key, message, message.user().empty() && !key.restricted ? kRecordVersion : kExtendedVersion);
}

Result<ObjectStore::AccessKey> decode_access_key(std::string_view bytes) {
  TRY(const auto message, unseal<proto::AccessKey>(Type::access_key, "access key record", bytes, kIdentityVersion));
  TRY(const Id128 user_id, parse_id<Id128>(message.user_id(), "access key record"));
  std::shared_ptr<const access::Policy> parsed_policy;
  if (!message.policy().empty()) {
    TRY(access::Policy policy, access::Policy::parse(message.policy(), access::Policy::Kind::identity));
    parsed_policy = std::make_shared<access::Policy>(std::move(policy));
  }
  return ObjectStore::AccessKey{.access_key = message.access_key(),
                                .secret_key = message.secret_key(),
                                .created_unix_ns = message.created_unix_ns(),
                                .note = message.note(),
                                .user = message.user().empty() ? std::string(access::kAdministrator) : message.user(),
                                .user_id = user_id,
                                .restricted = message.restricted(),
                                .policy = message.policy(),
                                .parsed_policy = std::move(parsed_policy),
                                .expires_unix_ns = message.expires_unix_ns()};
}

std::string encode_session_counter(uint32_t last) {
  const Le32 value = last;
  return control::seal(static_cast<uint8_t>(Type::session_counter), kRecordVersion,
                       std::string_view(reinterpret_cast<const char*>(&value), sizeof value));
}

Result<uint32_t> decode_session_counter(std::string_view bytes) {
  TRY(const std::string_view record,
      control::unseal(static_cast<uint8_t>(Type::session_counter), kRecordVersion, "session counter", bytes));
  Le32 value;
  if (record.size() != sizeof value) return Error(Errc::corrupt, "session counter: wrong size");
  // cairn-allow(memcpy): four bytes of a record
  std::memcpy(&value, record.data(), sizeof value);
  return value.get();
}

}  // namespace cairn::object
