#include "object/replication/pull/replica_download.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <ranges>
#include <span>
#include <utility>

#include "base/digest.h"
#include "base/printable.h"
#include "mem/copy.h"
#include "object/replication/remote_reads.h"

namespace cairn::object {
namespace {

constexpr size_t kPulledPieceBytes = size_t{256} << 10;
// Among an upload's policy headers: a pull has created it.
constexpr const char* kPullUploadHeader = "x-cairn-pull";

class ReplicaDownload {
 public:
  ReplicaDownload(ReplicationContext& context, const ReplicationLink& link, std::string key,
                  const PlannedImport& planned, const remote::ListEntry& data)
      : context_(context),
        store_(context.store),
        link_(link),
        key_(std::move(key)),
        entry_(*planned.entry),
        planned_(planned),
        data_(&data),
        version_(planned.version) {}

  Task<Result<void>> run() {
    BufferShare share(context_, link_);
    CO_TRY(co_await share.take(window_bytes()));
    CO_TRY(co_await fetch());
    CO_TRY(co_await read_attributes());
    if (details_.part_sizes.empty()) co_return co_await store_whole();
    CO_TRY(co_await abort_earlier_uploads());
    ObjectStore::UploadOptions options{.attributes = details_.attributes, .encrypt = encryption_};
    options.policy_headers.emplace().emplace(kPullUploadHeader, "");
    CO_TRY(const std::string upload, co_await store_.create_upload(link_.name(), key_, std::move(options), link_.call));
    Result<void> stored = co_await store_parts(upload);
    // Not with the link's call, which may be cancelled.
    if (!stored) (void)co_await store_.abort_upload(link_.name(), key_, upload, context_.call(link_.bucket->id));
    co_return stored;
  }

  bool used_earlier_details() const { return used_earlier_details_; }
  const std::string& key_name() const { return encryption_.key; }

 private:
  uint64_t window_bytes() const {
    return std::min(entry_.size - position_, std::max<uint64_t>(context_.options.buffer_bytes / 4, kPulledPieceBytes));
  }
  WriteConditions conditions() const { return {.imported = std::make_shared<ImportedVersion>(version_)}; }

  // Moves the window to the position.
  Task<Result<void>> fetch() {
    std::string().swap(window_.body);
    const remote::GetOptions range{.version_id = data_->version_id, .offset = position_, .length = window_bytes()};
    Result<remote::GetResult> got = co_await retry_in_outage(
        context_, position_ > 0, link_.call.cancel, [&] { return read_remote_range(&context_, &link_, key_, range); });
    // The next listing would name it again.
    if (got.code() == Errc::not_found) co_return Error(Errc::corrupt, "the remote lists it, but does not have it");
    if (!got) co_return got.error();
    if (entry_.size == 0 && got->info.size != 0)
      co_return Error(Errc::unsupported,
                      "it is listed as empty but returns data, as a Swift symlink or dynamic large object does; create "
                      "it again here, check that it reads, then delete version " +
                          entry_.version_id + " at the remote");
    if (got->info.size != entry_.size || got->body.size() != range.length ||
        (position_ > 0 && got->info.etag != window_.info.etag))
      co_return Error(Errc::corrupt, "it differs from what the remote has listed");
    window_ = *std::move(got);
    window_offset_ = position_;
    co_return Result<void>();
  }

  Task<Result<void>> read_attributes() {
    remote::ObjectInfo latest = window_.info;
    if (data_ != &entry_) {
      CO_TRY(latest, co_await link_.client->head(key_, {.version_id = entry_.version_id}, link_.call.cancel));
    }
    std::optional<VersionOrigin> origin = planned_.rewritten ? std::nullopt : VersionOrigin::of_replica(key_, latest);
    if (origin) {
      CO_TRY(co_await read_details(&*origin));
      if (planned_.edited_later) details_.attributes.delete_at_unix_s = 0;
      if (origin->precedes_post(entry_, latest)) {
        take_metadata(details_.attributes, latest.headers);
        version_.modified_unix_ns = seconds(entry_.modified_unix_s).ns;
      }
      version_.etag = origin->version.etag;
      encryption_ = {origin->encryption.mode, origin->encryption.key_name, origin->encryption.key_arn};
      // A default key from after the version's write could be restricted or removed, and lock its readers out.
      if (encryption_.mode == EncryptionMode::none && link_.bucket->config.encryption.mode != EncryptionMode::none)
        encryption_.mode = EncryptionMode::managed;
      if (std::ranges::count(store_.storage_classes(), origin->storage_class) > 0)
        details_.attributes.storage_class = origin->storage_class;
    } else {
      take_metadata(details_.attributes, window_.info.headers);
      version_.etag = entry_.etag.contains('-') ? unquoted_etag(entry_.etag) : md5_of_remote_object(window_.info);
      if (window_.info.headers.contains(kEncryptionHeader)) encryption_.mode = EncryptionMode::managed;
    }
    const Result<remote::Tags> tags = co_await link_.client->get_tags(key_, entry_.version_id, link_.call.cancel);
    if (!tags && tags.code() != Errc::unsupported) co_return tags.error();
    if (tags) details_.attributes.tags = Tags(tags->begin(), tags->end());
    // A version whose bucket had no object lock doesn't get the locks that the remote has added.
    if (origin && !origin->object_lock) co_return Result<void>();
    co_return co_await adopt_locks(origin.has_value());
  }

  Task<Result<void>> read_details(VersionOrigin* origin) {
    if (!origin->details.empty()) {
      CO_TRY(details_, origin->parse_details());
      co_return Result<void>();
    }
    Result<void> read = co_await fetch_details(origin, "");
    if (read || !is_lasting_failure(read.error())) co_return read;
    // They may have been deleted or overwritten. The digest identifies the right version.
    used_earlier_details_ = true;
    CO_TRY(const RemoteKey listed, co_await list_remote_key(&link_, origin->details_key()));
    for (const RemoteVersion& version : listed.versions) {
      if (version.entry.is_delete_marker) continue;
      read = co_await fetch_details(origin, version.entry.version_id);
      if (read || !is_lasting_failure(read.error())) break;
    }
    co_return read;
  }

  Task<Result<void>> fetch_details(VersionOrigin* origin, std::string version_id) {
    const remote::GetOptions options{.version_id = std::move(version_id), .max_bytes = kLargestDetailsBytes};
    auto got = co_await read_remote_range(&context_, &link_, origin->details_key(), options);
    if (got.code() == Errc::not_found)
      co_return Error(Errc::corrupt,
                      fmt::format("the remote lacks its attributes, '{}'; copy its data with any S3 client",
                                  origin->details_key()));
    if (!got) co_return got.error();
    origin->details = std::move(got->body);
    CO_TRY(details_, origin->parse_details());
    co_return Result<void>();
  }

  // The bucket gets object lock if the source had it, or if a client has locked an object that it wrote at the remote.
  Task<Result<void>> adopt_locks(bool is_replica) {
    CO_TRY(const BucketPtr bucket, co_await store_.find_bucket(link_.name(), link_.call));
    if (bucket->config.object_lock) co_return co_await read_locks();
    if (!is_replica) {
      CO_TRY(const bool may_be_locked, co_await remote_may_have_locks());
      if (!may_be_locked) co_return Result<void>();
    }
    CO_TRY(co_await read_locks());
    Attributes& attributes = details_.attributes;
    if (!is_replica && attributes.legal_hold != true && !attributes.retention.in_force(context_.core.wall.unix_ns())) {
      attributes.legal_hold.reset();
      attributes.retention = {};
      co_return Result<void>();
    }
    const auto enable = [](BucketInfo& /*info*/, BucketConfig& config) {
      config.versioning = Versioning::enabled;
      config.object_lock = true;
      return Result<void>();
    };
    CO_TRY(co_await store_.update_bucket(link_.name(), enable, link_.call));
    co_return Result<void>();
  }

  Task<Result<bool>> remote_may_have_locks() {
    if (!link_.lock) {
      const auto lock = co_await link_.client->lock_configuration(link_.call.cancel);
      if (lock.code() == Errc::permission_denied) co_return true;
      if (!lock && !is_lasting_failure(lock.error())) co_return lock.error();
      link_.lock = lock.value_or(remote::LockConfiguration());
    }
    const remote::Headers& headers = window_.info.headers;
    co_return link_.lock.value_or(remote::LockConfiguration()).enabled || headers.contains("x-amz-object-lock-mode") ||
        headers.contains("x-amz-object-lock-legal-hold");
  }

  Task<Result<void>> read_locks() {
    const Result<void> read = co_await fetch_locks();
    if (read || !is_lasting_failure(read.error())) co_return read;
    // Servers without object lock refuse these requests in many ways.
    const auto lock = co_await link_.client->lock_configuration(link_.call.cancel);
    if (lock && !lock->enabled) co_return Result<void>();
    if (!lock && !is_lasting_failure(lock.error())) co_return lock.error();
    co_return Error(read.code(),
                    "its locks can't be read, which needs s3:GetObjectLegalHold and s3:GetObjectRetention: " +
                        read.error().message());
  }

  Task<Result<void>> fetch_locks() {
    const remote::Headers& headers = window_.info.headers;
    if (const auto hold = headers.find("x-amz-object-lock-legal-hold"); hold != headers.end()) {
      details_.attributes.legal_hold = hold->second == "ON";
    } else {
      // Servers also omit the header if the key may not read it.
      CO_TRY(const bool held, co_await link_.client->get_legal_hold(key_, data_->version_id, link_.call.cancel));
      if (held) details_.attributes.legal_hold = true;
    }
    if (details_.has_retention) co_return Result<void>();
    CO_TRY(const auto retention, co_await link_.client->get_retention(key_, entry_.version_id, link_.call.cancel));
    if (const auto mode = headers.find("x-amz-object-lock-mode");
        !retention && data_ == &entry_ && mode != headers.end() && !mode->second.empty())
      co_return Error(Errc::unsupported, "the remote does not return its retention");
    if (retention) {
      details_.attributes.retention = {
          retention->mode == remote::LockMode::compliance ? LockMode::compliance : LockMode::governance,
          seconds(std::min(retention->until_unix_s, INT64_MAX / seconds(1).ns)).ns};
    }
    co_return Result<void>();
  }

  Task<Result<std::string>> copy_to(Writer* writer, uint64_t size) {
    Core& core = context_.core;
    CO_TRY(co_await writer->expect({size, details_.attributes.storage_class}));
    Digest md5(DigestKind::md5);
    for (const uint64_t end = position_ + size; position_ < end;) {
      const size_t length = std::min<uint64_t>(end - position_, kPulledPieceBytes);
      if (position_ + length > window_offset_ + window_.body.size()) CO_TRY(co_await fetch());
      CO_TRY(mem::BufChain piece, co_await core.pool.alloc_chain(length, mem::Purpose::client, link_.call.cancel));
      const auto bytes = std::as_bytes(std::span(window_.body)).subspan(position_ - window_offset_, length);
      md5.update(bytes);
      mem::copy_payload(core.pool.copied(), piece, bytes);
      position_ += length;
      CO_TRY(co_await writer->write(std::move(piece)));
      CO_TRY(co_await core.yield(link_.call.cancel));
    }
    co_return md5.finish();
  }

  // An ETag of another form, such as that of unknown parts, verifies nothing.
  Result<void> verify(const std::string& computed) {
    if (version_.etag.empty()) version_.etag = computed;
    if (version_.etag.size() != computed.size() || version_.etag == computed) return {};
    return Error(Errc::corrupt, "its data at the remote does not match its ETag");
  }

  Task<Result<void>> store_whole() {
    CallContext call = link_.call;
    call.chooses_encryption = encryption_.mode != EncryptionMode::none;
    CO_TRY(const auto writer, co_await store_.put(link_.name(), key_, call));
    if (call.chooses_encryption) CO_TRY(co_await writer->encrypt(encryption_));
    CO_TRY(const std::string md5, co_await copy_to(writer.get(), entry_.size));
    CO_TRY(verify(hex_of(md5)));
    Writer::Commit commit{version_.etag, details_.attributes, details_.checksum, conditions()};
    CO_TRY(co_await writer->commit(std::move(commit)));
    co_return Result<void>();
  }

  Task<Result<void>> store_parts(std::string upload) {
    ObjectStore::Completion completion{
        .etag = version_.etag, .checksum = details_.checksum, .conditions = conditions()};
    Digest of_parts(DigestKind::md5);
    for (const uint64_t size : details_.part_sizes) {
      const auto number = static_cast<uint32_t>(completion.parts.size() + 1);
      CO_TRY(const auto writer, co_await store_.put_part(link_.name(), key_, upload, number, link_.call));
      CO_TRY(const std::string md5, co_await copy_to(writer.get(), size));
      CO_TRY(co_await writer->commit({.etag = hex_of(md5)}));
      of_parts.update(md5);
      completion.parts.push_back({.number = number, .etag = hex_of(md5)});
    }
    CO_TRY(verify(fmt::format("{}-{}", hex_of(of_parts.finish()), completion.parts.size())));
    CO_TRY(co_await store_.complete_upload(link_.name(), key_, upload, std::move(completion), link_.call));
    co_return Result<void>();
  }

  // What a pull left when its node stopped.
  Task<Result<void>> abort_earlier_uploads() {
    CO_TRY(const auto page,
           co_await store_.list_uploads(link_.name(), {.prefix = key_, .max_uploads = 16}, link_.call));
    for (const UploadInfo& upload : page.uploads) {
      if (upload.key != key_) break;
      CO_TRY(const auto options, co_await store_.head_upload(link_.name(), key_, upload.upload_id, link_.call));
      if (options.policy_headers && options.policy_headers->contains(kPullUploadHeader))
        CO_TRY(co_await store_.abort_upload(link_.name(), key_, upload.upload_id, link_.call));
    }
    co_return Result<void>();
  }

  ReplicationContext& context_;
  ObjectStore& store_;
  const ReplicationLink& link_;
  const std::string key_;
  const remote::ListEntry& entry_;
  const PlannedImport& planned_;
  const remote::ListEntry* const data_;
  ImportedVersion version_;
  VersionDetails details_;
  EncryptionChoice encryption_;
  remote::GetResult window_;
  uint64_t window_offset_ = 0;
  uint64_t position_ = 0;  // of the next byte to store
  bool used_earlier_details_ = false;
};

Task<Result<DownloadedCopy>> download_copy(ReplicationContext* context, const ReplicationLink* link, std::string key,
                                           const PlannedImport* planned, const remote::ListEntry* copy) {
  ReplicaDownload download(*context, *link, std::move(key), *planned, *copy);
  const Result<void> stored = co_await download.run();
  if (!stored && lacks_encryption_key(stored.error()) && !download.key_name().empty())
    co_return Error(Errc::invalid_argument, fmt::format("its encryption key is missing; run 'cairn kms create {}'",
                                                        printable(download.key_name())));
  CO_TRY(stored);
  const bool is_last = planned->copies.empty() || copy == planned->copies.back();
  co_return is_last && !download.used_earlier_details() ? DownloadedCopy::last : DownloadedCopy::earlier;
}

}  // namespace

Task<Result<DownloadedCopy>> download_replica(ReplicationContext* context, const ReplicationLink* link, std::string key,
                                              const PlannedImport* planned) {
  Result<DownloadedCopy> stored = co_await download_copy(context, link, key, planned, &planned->data());
  // That copy may be corrupt, or archived as a noncurrent version.
  for (const remote::ListEntry* const copy : std::views::reverse(planned->copies)) {
    if (stored || !is_lasting_failure(stored.error())) break;
    if (copy == &planned->data()) continue;
    stored = co_await download_copy(context, link, key, planned, copy);
  }
  if (!stored) co_return stored;
  context->metrics.pulled.add();
  context->metrics.pulled_bytes.add(planned->entry->size);
  co_return stored;
}

}  // namespace cairn::object
