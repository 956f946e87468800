#include "object/lost_objects.h"

#include <algorithm>
#include <utility>

#include "base/crc32c.h"
#include "client/outages.h"
#include "client/pagers.h"
#include "erasure/stripes.h"
#include "kv/prefix_store.h"
#include "object/index/ranges.h"
#include "object/keys.h"
#include "object/placement/coded_data.h"
#include "object/placement/groups.h"
#include "object/records/layout.h"
#include "object/small_data.h"

namespace cairn::object {
namespace {

constexpr uint64_t kStripesPerTurn = 128;

}  // namespace

Task<Result<LostReport>> LostObjects::find() {
  CO_TRY(co_await require_index_groups(base_, context_));
  client::Outages outages(base_.loop, base_.client);
  co_await outages.probe(base_.client.all_groups(), context_.cancel);
  report_.unavailable_groups = outages.groups();
  base_.skipped = [this](engine::GroupId group) { return report_.unavailable_groups.contains(group); };
  co_await suspects_.list();
  do {
    range_.chunks = {};
    CO_TRY(co_await range_.extend(base_, after_, last_chunk(), range_bytes_, ChunkRange::Missing::has_no_chunks,
                                  context_));
    CO_TRY(co_await look_at_all());
    after_ = range_.last;
  } while (!range_.end);
  if (!counts_unavailable_ && co_await suspects_.list()) report_.has_unavailable = true;  // The search is repeated.
  if (!base_.skips(base_.client.system_group())) {
    CO_TRY(report_.buckets, co_await find_lost_buckets(base_, context_));
  }
  co_return std::move(report_);
}

Task<Result<LostReport>> LostObjects::find_permanent() {
  counts_unavailable_ = false;
  return find();
}

bool LostObjects::means_lost(Errc outcome) {
  if (outcome == Errc::ok) return false;
  if (is_data_loss(outcome)) return true;
  report_.has_unavailable = true;
  return counts_unavailable_;
}

Task<Result<bool>> LostObjects::has_truncated_chunk(DataRef run) {
  for (uint32_t number = 0; number < run.chunk_count(); ++number) {
    const Piece last = last_byte_of_chunk(run, number);
    if (base_.client.map().find_group(base_.client.group_of_chunk(last.chunk))->recovered == 0) continue;
    if (!range_.chunks.contains(last.chunk)) continue;
    const auto byte = co_await base_.client.chunk_read(last.chunk, last.offset, last.length, context_);
    if (byte ? byte->empty() : means_lost(byte.code())) co_return true;
  }
  co_return false;
}

Task<Result<void>> LostObjects::look_at_all() {
  std::vector<Id128> chains;
  for (uint32_t group = 0; group < base_.client.group_count(); ++group) {
    if (base_.client.map().is_coded(engine::GroupId(group))) continue;
    if (base_.skips(engine::GroupId(group))) {
      if (is_first_range()) ++report_.hidden_groups;
      continue;
    }
    const Result<void> done = co_await look_at_group(engine::GroupId(group), chains);
    if (!done && !client::out_of_service(done.code())) co_return done;
    if (!done && is_first_range()) ++report_.hidden_groups;
  }
  for (Id128 id : chains) {
    while (!id.is_zero()) {
      CO_TRY(id, co_await look_at_range(id));
    }
  }
  // These follow a range that can't be read.
  while (!later_.empty()) CO_TRY(co_await look_at_range(*later_.begin()));
  co_return Result<void>{};
}

Task<Result<void>> LostObjects::look_at_group(engine::GroupId group, std::vector<Id128>& chains) {
  CO_TRY(const auto before, co_await split_ranges_in(base_, group, context_));
  for (const BucketRecord& record : before) {
    if (!record.range.bucket.is_zero()) later_.insert(record.id);
  }
  CO_TRY(co_await look_at_records(group, std::string(keys::kUploads)));
  CO_TRY(co_await look_at_records(group, std::string(keys::kObjects)));
  CO_TRY(co_await look_at_records(group, std::string(keys::kVersions)));
  CO_TRY(const auto after, co_await split_ranges_in(base_, group, context_));
  for (const BucketRecord& record : after) {
    if (record.range.bucket.is_zero()) chains.push_back(record.range.next);
  }
  if (is_first_range() && !after.empty()) {
    CO_TRY(const auto lost, co_await find_lost_keys(base_, group, context_));
    report_.keys.insert(report_.keys.end(), lost.begin(), lost.end());
  }
  co_return Result<void>{};
}

Task<Result<Id128>> LostObjects::look_at_range(Id128 id) {
  later_.erase(id);
  const engine::GroupId group = base_.client.group_of_key(id);
  if (base_.skips(group)) co_return Id128();
  Result<void> done = co_await look_at_records(group, keys::space_prefix(keys::kUploads, id));
  if (done) done = co_await look_at_records(group, keys::space_prefix(keys::kObjects, id));
  if (done) done = co_await look_at_records(group, keys::space_prefix(keys::kVersions, id));
  if (client::out_of_service(done.code())) co_return Id128();
  if (!done) co_return done.error();
  CO_TRY(const auto range, co_await read_range(base_, id, context_));
  co_return range ? range->record.range.next : Id128();
}

Task<Result<void>> LostObjects::look_at_records(engine::GroupId group, std::string prefix) {
  for (client::KeyPager pages(base_.client, group, keys::starting_with(prefix)); pages.more();) {
    CO_TRY(auto items, co_await pages.next(context_));
    for (kv::KeyValue& item : items) {
      const Id128 range = keys::bucket_of(item.key);
      if (later_.contains(range)) {
        pages.skip_to(kv::prefix_end(keys::space_prefix(prefix, range)));
        continue;
      }
      CO_TRY(co_await look_at(group, std::move(item.key), std::move(item.value)));
    }
    CO_TRY(co_await base_.yield(context_.cancel));
  }
  co_return Result<void>{};
}

Task<Result<std::optional<std::vector<DataRef>>>> LostObjects::runs_of(engine::GroupId group, Id128 bucket,
                                                                       ObjectRecord record) {
  using Runs = std::vector<DataRef>;
  if (record.part_count == 0) co_return std::optional(Runs{record.data});
  CO_TRY(const auto bytes, co_await base_.client.kv_get(group, keys::table(bucket, record.data.id), context_));
  if (!bytes) co_return std::optional<Runs>();
  CO_TRY(const auto table, PartTable::decode(*bytes));
  co_return std::optional(table.runs());
}

std::optional<engine::ChunkId> LostObjects::missing_chunk(DataRef run) const {
  // Only what is in the range: the ids of a run's chunks follow each other.
  for (uint32_t number = 0; number < run.chunk_count(); ++number) {
    const engine::ChunkId chunk = run.id.chunk(number);
    if (chunk <= after_) continue;
    if (chunk > range_.last) break;
    if (!range_.chunks.contains(chunk)) return chunk;
  }
  return std::nullopt;
}

Task<Result<bool>> LostObjects::is_small_lost(engine::GroupId group, Id128 bucket, const ObjectRecord& record) {
  const auto bytes = co_await base_.client.kv_get(group, keys::small_data(bucket, record.data.id), context_);
  if (!bytes && bytes.code() != Errc::corrupt) co_return bytes.error();
  co_return !bytes || !*bytes || !check_small_data(record, **bytes);
}

Task<Result<bool>> LostObjects::is_coded_lost(DataRef data) {
  if (data.id.chunk(0) <= after_ || data.id.chunk(0) > range_.last) co_return false;
  CO_TRY(const erasure::StripeRun run, stripes_of(base_, data));
  for (uint32_t number = 0; number < run.count(); ++number) {
    if (++stripes_checked_ % kStripesPerTurn == 0) co_await base_.loop.yield();
    const engine::ChunkId stripe = run.at(number).id;
    uint32_t listed = 0;
    for (uint32_t position = 0; position < run.code.width() && listed < run.code.data; ++position) {
      if (range_.chunks.contains(control::fragment_of(stripe, position))) ++listed;
    }
    Errc outcome = Errc::ok;
    if (listed < run.code.data) {
      const Result<void> whole = co_await base_.stripes->check(
          stripe, {.deadline = base_.loop.now() + client::Outages::kProbeTimeout, .cancel = context_.cancel});
      outcome = whole.code();
    }
    if (outcome == Errc::ok) outcome = (co_await suspects_.check_stripe(run.at(number))).code();
    if (context_.cancel.cancelled()) co_return Error(context_.cancel.reason());
    if (outcome != Errc::ok) co_return means_lost(outcome);
  }
  co_return false;
}

Task<Result<bool>> LostObjects::is_lost(engine::GroupId group, Id128 bucket, const ObjectRecord& record) {
  if (record.beside_crc) {
    if (!is_first_range()) co_return false;
    co_return co_await is_small_lost(group, bucket, record);
  }
  CO_TRY(const auto runs, co_await runs_of(group, bucket, record));
  if (!runs) co_return true;
  for (const DataRef& run : *runs) {
    if (run.striping) {
      CO_TRY(const bool lost, co_await is_coded_lost(run));
      if (lost) co_return true;
      continue;
    }
    if (is_first_range() && means_lost((co_await suspects_.check_replicated(run)).code())) co_return true;
    CO_TRY(const bool is_truncated, co_await has_truncated_chunk(run));
    if (is_truncated) co_return true;
    const auto chunk = missing_chunk(run);
    if (!chunk) continue;
    if (base_.skips(base_.client.group_of_chunk(*chunk))) co_return means_lost(Errc::unavailable);
    // Written after the chunks were listed, or gone since the records were.
    const auto read = co_await base_.client.chunk_read(*chunk, 0, 1, context_);
    if (read.code() == Errc::not_found || client::out_of_service(read.code())) co_return means_lost(read.code());
  }
  co_return false;
}

Task<Result<void>> LostObjects::look_at(engine::GroupId group, std::string stored_key, std::string value) {
  if (stored_key.starts_with(keys::kUploads)) co_return co_await look_at_upload(group, std::move(stored_key));
  CO_TRY(const auto record, ObjectRecord::decode(value));
  const Id128 bucket = keys::bucket_of(stored_key);
  const std::optional<std::string> version_of = keys::key_of_version(stored_key);
  if (record.delete_marker) co_return Result<void>{};
  if (version_of) {
    // The current version stands in both places.
    CO_TRY(const auto current, co_await base_.client.kv_get(group, keys::object(bucket, *version_of), context_));
    if (current == value) co_return Result<void>{};
  }
  if (is_first_range()) ++report_.objects;
  LostReport::Name name{.bucket = "",
                        .key = version_of.value_or(std::string(keys::key_of_object(stored_key))),
                        .version = version_of ? format_version(record.version()) : "",
                        .group = group,
                        .stored_key = stored_key};
  co_return co_await report_if_lost(std::move(name), std::move(value), record);
}

Task<Result<void>> LostObjects::look_at_upload(engine::GroupId group, std::string stored_key) {
  const std::optional<keys::UploadKey> upload = keys::parse_upload(stored_key);
  if (!upload) co_return Error(Errc::corrupt, "an upload's record has a malformed key");
  const std::string prefix = keys::part_prefix(keys::bucket_of(stored_key), upload->upload);
  for (client::KeyPager pages(base_.client, group, keys::starting_with(prefix)); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(context_));
    for (const kv::KeyValue& item : items) {
      CO_TRY(const auto part, PartRecord::decode(item.value));
      LostReport::Name name{.bucket = "",
                            .key = upload->key,
                            .upload = upload->upload.to_string(),
                            .group = group,
                            .stored_key = item.key};
      const uint64_t before = report_.lost;
      CO_TRY(co_await report_if_lost(std::move(name), item.value, ObjectRecord{.data = part.data}));
      if (report_.lost > before || known_.contains(part.data.id)) co_return Result<void>{};
    }
  }
  co_return Result<void>{};
}

Task<Result<void>> LostObjects::report_if_lost(LostReport::Name name, std::string value, ObjectRecord record) {
  const engine::GroupId group = name.group;
  const Id128 bucket = keys::bucket_of(name.stored_key);
  if (known_.contains(record.own_id())) co_return Result<void>{};
  CO_TRY(const bool lost, co_await is_lost(group, bucket, record));
  if (!lost) {
    if (record.encryption.mode == EncryptionMode::none || !is_first_range()) co_return Result<void>{};
    CO_TRY(const bool lacks_key, co_await encryption_keys_.affect(base_, record.encryption, context_));
    if (!lacks_key) co_return Result<void>{};
  }
  CO_TRY(const auto now, co_await base_.client.kv_get(group, name.stored_key, context_));
  if (now != value) co_return Result<void>{};
  CO_TRY(const auto range, co_await read_range(base_, bucket, context_));
  // A split erases a record's bytes before the record, which the next range has by then.
  if (range && range->record.range.ends_before({name.key})) co_return Result<void>{};
  CO_TRY(const auto runs, co_await runs_of(group, bucket, record));
  // A split copies the record of a current version before its bytes or its table of parts.
  const bool is_being_copied = range && range->record.range.begins_after({name.key});
  if (is_being_copied && (record.beside_crc || record.part_count > 0)) co_return Result<void>{};
  ++report_.lost;
  report_.has_coded |=
      lost && runs && std::ranges::any_of(*runs, [](const DataRef& run) { return static_cast<bool>(run.striping); });
  const bool may_be_seen_again = !range_.end || !is_first_range() || (range && range->record.range != IndexRange());
  if (may_be_seen_again || report_.names.size() < LostReport::kMaxNames) known_.insert(record.own_id());
  if (report_.names.size() < LostReport::kMaxNames) {
    name.bucket = range ? range->record.info.name : bucket.to_string();
    name.record_crc = crc32c(value.data(), value.size());
    report_.names.push_back(std::move(name));
  }
  co_return Result<void>{};
}

}  // namespace cairn::object
