#include "scenarios/versions/version_workload.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "object/small_data.h"

namespace cairn::scenarios {
namespace {

constexpr uint32_t kMostVersionRequests = 12;
constexpr uint32_t kMostChunkedVersions = 24;  // all of them must fit each disk

std::byte content_byte(uint64_t number, size_t offset) { return static_cast<std::byte>(number >> (offset % 8 * 8)); }

object::ObjectName name_in_store(const VersionModel::Entry& version) { return {version.key, version.id}; }

}  // namespace

VersionWorkload::VersionWorkload(ClusterWorld& world)
    : world_(world),
      model_(world.check, world.coverage, world.wall_clock()),
      object_lock_(world.rng.chance(2, 3)),
      webhook_fails_(world.rng.chance(1, 2)) {
  if (object_lock_ && world.rng.chance(1, 4)) default_retention_ = {.mode = draw_retention().mode, .days = 1};
}

Task<Result<void>> VersionWorkload::make_bucket(Access access) {
  CO_TRY(co_await access.store().directory().add_webhook({.name = "hook"}, access.context));
  object::BucketConfig config{.versioning = object_lock_ ? object::Versioning::enabled : object::Versioning::off,
                              .object_lock = object_lock_,
                              .default_retention = default_retention_};
  if (world_.rng.chance(1, 4)) config.encryption.mode = object::EncryptionMode::managed;
  config.lifecycle = {{.enabled = true,
                       .prefix = std::string(VersionModel::kExpiringPrefix),
                       .expire_days = 1,
                       .remove_sole_markers = true,
                       .noncurrent_days = 1},
                      {.enabled = true, .abort_upload_days = 1}};
  config.notifications = {
      {.webhook = "hook", .events = {"s3:ObjectCreated:*", "s3:ObjectRemoved:*", "s3:LifecycleExpiration:*"}}};
  CO_TRY(co_await access.store().add_bucket({.name = kBucket}, std::move(config), access.context));
  co_return Result<void>{};
}

Task<Result<object::HttpCaller::Response>> VersionWorkload::call(HttpCaller::Request request) {
  if (webhook_fails_ && world_.rng.chance(1, 4)) {
    world_.coverage.hit("versions.webhook_failed");
    co_return Response{.status = 503};
  }
  model_.see_events(request.body);
  co_return Response{.status = 200};
}

void VersionWorkload::fire(uint64_t count) {
  for (; count > 0; --count) {
    ClusterMachine* const machine = world_.machines[world_.rng.below(world_.machines.size())].get();
    if (machine->running()) machine->users().spawn(&VersionWorkload::perform, this, machine);
  }
}

bool VersionWorkload::is_idle() const {
  return std::ranges::none_of(world_.machines,
                              [](const auto& machine) { return machine->running() && machine->users().running() > 0; });
}

Task<void> VersionWorkload::perform(ClusterMachine* machine) {
  co_await machine->loop().yield();  // A paused process begins nothing.
  if (in_flight_ >= kMostVersionRequests || machine->users().token().cancelled()) co_return;
  ++in_flight_;
  Rng& rng = world_.rng;
  const auto timeout_ms = static_cast<int64_t>(1 + rng.below(rng.chance(1, 4) ? 100 : 4000));
  const Access access{
      .machine = machine,
      .context = {.deadline = machine->loop().now() + milliseconds(timeout_ms), .cancel = machine->users().token()},
      .key = kKeys.at(rng.below(kKeys.size()))};
  Entry* const version = draw_version(access.key);
  const uint64_t dice = rng.below(20);
  Errc result = Errc::ok;
  if (dice < 4 || version == nullptr) {
    result = co_await put(access);
  } else if (dice < 6) {
    result = co_await remove_current(access, false);
  } else if (dice < 11) {
    result = co_await remove_version(access, version, rng.chance(1, 5));
  } else if (dice < 14) {
    result = (co_await list(access)).code();
  } else if (dice < 17 || version->kind == Entry::Kind::marker) {
    const bool by_id = version->kind == Entry::Kind::object && version->id != object::kNullVersion && rng.chance(1, 2);
    result = co_await read(access, by_id ? version : nullptr);
  } else if (!object_lock_) {
    if (dice == 17) result = co_await switch_versioning(access);
  } else if (rng.chance(1, 2)) {
    result = co_await set_retention(access, version);
  } else {
    result = co_await set_legal_hold(access, version, rng.chance(1, 2));
  }
  world_.check.that(result != Errc::corrupt && result != Errc::invalid_argument, "a request for {} ends with {}",
                    access.key, errc_name(result));
  world_.sim.trace().event("versions.response", dice, version == nullptr ? 0 : version->number,
                           static_cast<uint64_t>(result));
  --in_flight_;
}

VersionModel::Entry* VersionWorkload::draw_version(const std::string& key) {
  const bool also_gone = world_.rng.chance(1, 8);
  std::vector<Entry*> known;
  for (Entry& entry : model_.entries(key)) {
    if (entry.seen != VersionModel::kNever && (also_gone || entry.gone == VersionModel::kNever))
      known.push_back(&entry);
  }
  if (known.empty()) return nullptr;
  // Mostly the latest, so that requests meet.
  return world_.rng.chance(1, 2) ? known.back() : known[world_.rng.below(known.size())];
}

object::Retention VersionWorkload::draw_retention() {
  constexpr std::array kTimes = {milliseconds(300), seconds(3), VersionModel::kDay * 3, VersionModel::kDay * 8};
  return {.mode = world_.rng.chance(1, 2) ? object::LockMode::governance : object::LockMode::compliance,
          .until_unix_ns = world_.wall_clock().unix_ns() + kTimes.at(world_.rng.below(kTimes.size())).ns};
}

Task<Errc> VersionWorkload::put(Access access) {
  object::Attributes attributes;
  if (object_lock_ && world_.rng.chance(1, 3)) attributes.retention = draw_retention();
  if (object_lock_ && world_.rng.chance(1, 6)) attributes.legal_hold = true;
  Entry& write = model_.begin_write(access.key, Entry::Kind::object);
  write.locks = attributes;
  if (attributes.retention.mode == object::LockMode::none)
    write.locks.retention = {default_retention_.mode, write.called_unix_ns + VersionModel::kDay.ns};
  write.may_be_locked = write.locks.retention.mode != object::LockMode::none || write.locks.legal_hold.has_value();
  const bool in_parts = large_objects_ < kMostChunkedVersions && world_.rng.chance(1, 8);
  const auto written = in_parts ? co_await put_in_parts(access, &write, std::move(attributes))
                                : co_await put_whole(access, &write, std::move(attributes));
  const bool forgets = world_.input.sabotage == Sabotage::forget_a_write && write.number == 5;
  model_.end_write(write, forgets ? Errc::busy : written.code(), written ? written->version : object::kNullVersion);
  co_return written.code();
}

Task<Result<void>> VersionWorkload::write_content(Access access, object::Writer* writer, uint64_t number, size_t size) {
  CO_TRY(mem::Buf buf, co_await access.machine->pool().alloc(size, mem::Purpose::client, access.context.cancel));
  const std::span<std::byte> bytes = buf.writable_bytes();
  for (size_t i = 0; i < size; ++i) bytes[i] = content_byte(number, i);
  co_return co_await writer->write(mem::BufChain(std::move(buf)));
}

Task<Result<object::ObjectInfo>> VersionWorkload::put_whole(Access access, Entry* write,
                                                            object::Attributes attributes) {
  const bool large = large_objects_ < kMostChunkedVersions && world_.rng.chance(1, 4);
  large_objects_ += large ? 1 : 0;
  const size_t size = 8 * (1 + write->number % 16) + (large ? object::kSmallObjectBytes : 0);
  CO_TRY(const auto writer, co_await access.store().put(kBucket, access.key, access.context));
  CO_TRY(co_await write_content(access, writer.get(), write->number, size));
  co_return co_await writer->commit({.etag = std::to_string(write->number), .attributes = std::move(attributes)});
}

// An upload that fails is left to the lifecycle rule.
Task<Result<object::ObjectInfo>> VersionWorkload::put_in_parts(Access access, Entry* write,
                                                               object::Attributes attributes) {
  ++large_objects_;
  object::ObjectStore& store = access.store();
  CO_TRY(const std::string upload,
         co_await store.create_upload(kBucket, access.key, {.attributes = std::move(attributes)}, access.context));
  CO_TRY(const auto writer, co_await store.put_part(kBucket, access.key, upload, 1, access.context));
  CO_TRY(co_await write_content(access, writer.get(), write->number, 256));
  CO_TRY(co_await writer->commit({.etag = "part"}));
  object::ObjectStore::Completion completion{.etag = std::to_string(write->number)};
  completion.parts.push_back({.number = 1, .etag = "part"});
  co_return co_await store.complete_upload(kBucket, access.key, upload, std::move(completion), access.context);
}

Task<Errc> VersionWorkload::remove_current(Access access, bool null_version) {
  Entry& write = model_.begin_write(access.key, Entry::Kind::deletion);
  const object::ObjectName name(access.key, null_version ? std::optional(object::kNullVersion) : std::nullopt);
  const auto removed = co_await access.store().remove(kBucket, name, {}, access.context);
  model_.end_write(write, removed.code(), removed.value_or(object::Removed()).version.value_or(object::kNullVersion));
  co_return removed.code();
}

Task<Errc> VersionWorkload::remove_version(Access access, Entry* version, bool bypass_governance) {
  if (version->id == object::kNullVersion) co_return co_await remove_current(access, true);
  const Sabotage sabotage = world_.input.sabotage;
  model_.begin_removal(*version, bypass_governance);
  Errc result = Errc::ok;
  if (sabotage != Sabotage::resurrect_deletes || version->may_be_locked) {
    object::WriteConditions conditions{.bypass_governance = bypass_governance || sabotage == Sabotage::bypass_locks};
    result = (co_await access.store().remove(kBucket, name_in_store(*version), conditions, access.context)).code();
  }
  model_.end_removal(*version, bypass_governance, result);
  co_return result;
}

Task<Errc> VersionWorkload::set_retention(Access access, Entry* version) {
  const object::Attributes locks{.retention = world_.rng.chance(1, 4) ? object::Retention() : draw_retention()};
  object::ObjectEdit edit{.apply = nullptr, .bypass_governance = world_.rng.chance(1, 4)};
  edit.apply = [&locks](object::ObjectInfo& info) {
    info.attributes.retention = locks.retention;
    return Result<void>();
  };
  version->may_be_locked = true;
  const VersionModel::Tick called = model_.now();
  if (edit.bypass_governance) version->governance.begin_lifting();
  const auto updated = co_await access.store().update_object(kBucket, name_in_store(*version), edit, access.context);
  if (edit.bypass_governance) version->governance.end_lifting(updated.code(), model_.now());
  if (updated) VersionModel::grant_locks(*version, locks, called);
  if (updated) model_.see_named(*version, called, &*updated);
  co_return updated.code();
}

Task<Errc> VersionWorkload::set_legal_hold(Access access, Entry* version, bool on) {
  const object::ObjectEdit edit{.apply = [on](object::ObjectInfo& info) {
    info.attributes.legal_hold = on;
    return Result<void>();
  }};
  version->may_be_locked = true;
  const VersionModel::Tick called = model_.now();
  if (!on) version->legal_hold.begin_lifting();
  const auto updated = co_await access.store().update_object(kBucket, name_in_store(*version), edit, access.context);
  if (!on) version->legal_hold.end_lifting(updated.code(), model_.now());
  if (updated) VersionModel::grant_locks(*version, {.legal_hold = on}, called);
  if (updated) model_.see_named(*version, called, &*updated);
  co_return updated.code();
}

Task<Errc> VersionWorkload::switch_versioning(Access access) {
  const auto wanted = world_.rng.chance(1, 2) ? object::Versioning::enabled : object::Versioning::suspended;
  const object::ObjectStore::BucketEdit edit = [wanted](object::BucketInfo& /*info*/, object::BucketConfig& config) {
    config.versioning = wanted;
    return Result<void>();
  };
  const auto updated = co_await access.store().update_bucket(kBucket, edit, access.context);
  if (updated && wanted == object::Versioning::suspended) world_.coverage.hit("versions.suspended");
  co_return updated.code();
}

Task<Result<std::vector<object::ObjectInfo>>> VersionWorkload::list(Access access) {
  const VersionModel::Tick began = model_.now();
  CO_TRY(object::ListResult page,
         co_await access.store().list_versions(kBucket, {.prefix = access.key}, access.context));
  model_.see_listing(access.key, began, page.objects);
  co_return std::move(page.objects);
}

Task<Errc> VersionWorkload::read(Access access, Entry* version) {
  const VersionModel::Tick began = model_.now();
  const object::ObjectName name = version == nullptr ? object::ObjectName(access.key) : name_in_store(*version);
  const auto reader = co_await access.store().open(kBucket, name, nullptr, access.context);
  if (!reader && reader.code() != Errc::not_found) co_return reader.code();
  const object::ObjectInfo* const info = reader ? &(*reader)->info() : nullptr;
  version == nullptr ? model_.see_current(access.key, began, info) : model_.see_named(*version, began, info);
  if (info == nullptr) co_return Errc::ok;
  const auto data = co_await (*reader)->next();
  if (!data) co_return data.code();
  const uint64_t number = std::stoull(info->etag);
  size_t offset = 0;
  bool same = data->size() == info->size;
  data->for_each([&](std::span<const std::byte> bytes) {
    for (const std::byte byte : bytes) same = same && byte == content_byte(number, offset++);
  });
  world_.check.that(same, "version {} of {} has other bytes", number, access.key);
  co_return Errc::ok;
}

// Returns the usage by the listings.
Task<Result<object::Usage>> VersionWorkload::read_everything(Access access) {
  object::Usage sum;
  for (const char* const key : kKeys) {
    access.key = key;
    CO_TRY(const auto listed, co_await list(access));
    for (const object::ObjectInfo& version : listed) {
      const auto size = static_cast<int64_t>(version.size);
      if (!version.delete_marker) sum += {version.latest ? 1 : 0, version.latest ? size : 0, 1, size};
    }
    std::vector<Entry*> versions{nullptr};
    for (Entry& entry : model_.entries(key)) {
      const bool exists = entry.seen != VersionModel::kNever && entry.gone == VersionModel::kNever;
      if (exists && entry.kind == Entry::Kind::object) versions.push_back(&entry);
    }
    for (Entry* const version : versions) {
      if (const Errc result = co_await read(access, version); result != Errc::ok) co_return result;
    }
  }
  co_return sum;
}

Task<Result<void>> VersionWorkload::usage_matches(Access access) {
  CO_TRY(object::Usage listed, co_await read_everything(access));
  CO_TRY(const auto open, co_await access.store().list_uploads(kBucket, {}, access.context));
  for (const object::UploadInfo& upload : open.uploads) {
    CO_TRY(const auto found,
           co_await access.store().list_parts(kBucket, upload.key, upload.upload_id, 0, 1000, access.context));
    ++listed.uploads;
    for (const object::PartInfo& part : found.parts) listed.upload_bytes += static_cast<int64_t>(part.size);
  }
  CO_TRY(const object::Usage counted, co_await access.store().usage(kBucket, access.context));
  CO_TRY(const uint64_t ranges, co_await access.store().index_ranges(kBucket, access.context));
  if (ranges > 1) world_.coverage.hit("versions.index_split");
  CO_TRY(const auto current, co_await access.store().list(kBucket, {}, access.context));
  if (counted == listed && std::cmp_equal(current.objects.size(), listed.objects)) co_return Result<void>{};
  co_return Error(
      Errc::condition_failed,
      fmt::format("counted are {} objects of {} bytes, {} versions of {} and {} uploads of {}; listed {} or {} of {}, "
                  "{} of {} and {} of {}",
                  counted.objects, counted.bytes, counted.versions, counted.version_bytes, counted.uploads,
                  counted.upload_bytes, listed.objects, current.objects.size(), listed.bytes, listed.versions,
                  listed.version_bytes, listed.uploads, listed.upload_bytes));
}

}  // namespace cairn::scenarios
