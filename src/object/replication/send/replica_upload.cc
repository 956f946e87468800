#include "object/replication/send/replica_upload.h"

#include <algorithm>
#include <cctype>
#include <span>
#include <utility>
#include <vector>

#include "base/reason.h"
#include "mem/copy.h"
#include "object/replication.h"

namespace cairn::object {
namespace {

// S3 allows 2 KiB, and servers differ in what they count.
constexpr size_t kReplicaMetadataBytes = 2000;

// Servers agree on the signature of printable ASCII only. The origin has what is left out.
bool fits_http_header(std::string_view name, std::string_view value) {
  return !value.empty() && value.front() != ' ' && value.back() != ' ' &&
         std::ranges::none_of(value, [](unsigned char c) { return c < ' ' || c > '~'; }) &&
         std::ranges::all_of(name,
                             [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '_' || c == '.'; });
}

class ReplicaUpload final : private RangeChooser {
 public:
  ReplicaUpload(ReplicationContext& context, const ReplicationLink& link, const ObjectInfo& info, MarkLocation mark)
      : context_(context),
        link_(link),
        client_(*link.client),
        cancel_(link.call.cancel),
        info_(info),
        mark_(std::move(mark)) {}

  Task<Result<remote::WriteResult>> run(const ReplicationRule* rule, VersionOrigin origin) {
    remote::Headers identity;
    identity.emplace(kReplicaHeader, format_replica_header(origin.version));
    if (info_.delete_marker) {
      CO_TRY(co_await require_mark());
      co_return co_await client_.remove(info_.key, {.headers = identity}, cancel_);
    }
    remote::PutOptions options = options_for(*rule);
    if (origin.object_lock) CO_TRY(co_await apply_default_retention(&options, &origin));
    origin.cluster_crc = context_.cluster_crc();
    CO_TRY(co_await add_metadata(&options, std::move(origin)));
    const std::vector<uint64_t> sizes = part_sizes();
    if (sizes.empty()) {
      options.headers.merge(identity);
      BufferShare share(context_, link_);
      CO_TRY(const std::string body, co_await read(&share, {0, info_.size}));
      CO_TRY(co_await require_mark());
      co_return co_await client_.put(info_.key, remote::Body(body), std::move(options), cancel_);
    }
    CO_TRY(const remote::Upload upload, co_await client_.create_upload(info_.key, std::move(options), cancel_));
    Result<remote::WriteResult> written = co_await send_parts(upload, sizes, std::move(identity));
    if (!written) (void)co_await client_.abort_upload(upload, cancel_);
    co_return written;
  }

 private:
  // An upload may take hours, in which a new leader sends this version and later ones, and rechecks the key. This copy
  // would then become current at the remote. The check only makes that rare, so a pull does not rely on it.
  Task<Result<void>> require_mark() {
    const Core& core = context_.core;
    CO_TRY(const auto stored, co_await core.client.kv_get(mark_.group, mark_.key, core.background_call()));
    if (!stored) co_return Error(Errc::busy, "another sender has taken over the version");
    co_return Result<void>();
  }

  remote::PutOptions options_for(const ReplicationRule& rule) const {
    const Attributes& attributes = info_.attributes;
    remote::PutOptions options{.tags = remote::Tags(attributes.tags.begin(), attributes.tags.end()),
                               .retention = retention_of_replica(attributes, context_.core.wall.unix_ns())};
    const auto add = [&](std::string_view name, std::string_view value) {
      if (fits_http_header(name, value)) options.headers.emplace(name, value);
    };
    // MinIO would take the start of a multipart upload for a POST form.
    if (!attributes.content_type.contains("multipart/form-data")) add("content-type", attributes.content_type);
    for (const auto& [name, value] : attributes.headers) {
      if (is_portable_header(name)) add(name, value);
    }
    add("x-amz-storage-class", rule.storage_class);
    if (attributes.legal_hold == true) add("x-amz-object-lock-legal-hold", "ON");
    if (info_.encryption.mode == EncryptionMode::named_key && !rule.replica_key.empty()) {
      add(kEncryptionHeader, "aws:kms");
      add("x-amz-server-side-encryption-aws-kms-key-id", rule.replica_key);
    } else if (info_.encryption.mode != EncryptionMode::none) {
      add(kEncryptionHeader, "AES256");
    }
    return options;
  }

  // A request's own retention replaces the bucket's default. On MinIO, so does a legal hold.
  Task<Result<void>> apply_default_retention(remote::PutOptions* options, VersionOrigin* origin) {
    if (!link_.lock) {
      CO_TRY(link_.lock, co_await client_.lock_configuration(cancel_));
    }
    const remote::LockConfiguration lock = link_.lock.value_or(remote::LockConfiguration());
    remote::Retention longer{lock.default_mode,
                             context_.core.wall.unix_ns() / seconds(1).ns + int64_t{lock.default_days} * 86'400};
    std::optional<remote::Retention>& own = options->retention;
    if (lock.default_days == 0 || (own && own->until_unix_s >= longer.until_unix_s)) co_return Result<void>();
    origin->record_retention(info_);
    if (own && own->mode == remote::LockMode::compliance) longer.mode = own->mode;
    if (own || info_.attributes.legal_hold == true) own = longer;
    co_return Result<void>();
  }

  Task<Result<void>> add_metadata(remote::PutOptions* options, VersionOrigin origin) {
    const auto size_of = [](std::string_view name, std::string_view value) {
      return kUserMetadataPrefix.size() + name.size() + value.size();
    };
    size_t bytes = size_of(kOriginMetadata, origin.to_header());
    for (const auto& [name, value] : info_.attributes.user_metadata) bytes += size_of(name, value);
    if (bytes > kReplicaMetadataBytes) {
      const std::string details = std::exchange(origin.details, {});
      remote::PutOptions locks{.retention = options->retention};
      if (info_.attributes.legal_hold == true) locks.headers.emplace("x-amz-object-lock-legal-hold", "ON");
      CO_TRY(co_await client_.put(origin.details_key(), remote::Body(details), std::move(locks), cancel_));
    }
    bytes = 0;
    const auto add = [&](std::string_view name, std::string_view value) {
      if (!fits_http_header(name, value) || (bytes > 0 && bytes + size_of(name, value) > kReplicaMetadataBytes)) return;
      bytes += size_of(name, value);
      options->headers.emplace(std::string(kUserMetadataPrefix).append(name), value);
    };
    // First, so that a user's entry of this name can't take its place.
    add(kOriginMetadata, origin.to_header());
    for (const auto& [name, value] : info_.attributes.user_metadata) {
      // MinIO would unpack the object at the root of its bucket.
      if (name != "snowball-auto-extract") add(name, value);
    }
    co_return Result<void>();
  }

  // The version's own where they fit, because the same parts give the same ETag. Empty: a single request.
  std::vector<uint64_t> part_sizes() const {
    const uint64_t limit = context_.options.buffer_bytes;
    std::vector<uint64_t> sizes(info_.parts.size());
    std::ranges::transform(info_.parts, sizes.begin(), &PartInfo::size);
    // It was pulled with the ETag of parts that are unknown.
    if (sizes.empty() && info_.etag.size() > kMd5HexDigits) sizes.push_back(info_.size);
    if ((sizes.empty() ? info_.size : std::ranges::max(sizes)) <= limit) return sizes;
    const uint64_t size = std::max(limit / 4, info_.size / remote::S3Client::kMaxParts + 1);
    sizes.assign(info_.size / size, size);
    if (info_.size % size != 0) sizes.push_back(info_.size % size);
    return sizes;
  }

  Task<Result<remote::WriteResult>> send_parts(remote::Upload upload, std::vector<uint64_t> sizes,
                                               remote::Headers identity) {
    std::vector<std::string> etags;
    ByteRange range;
    for (const uint64_t size : sizes) {
      range = {range.offset + range.length, size};
      const auto number = static_cast<uint32_t>(etags.size() + 1);
      CO_TRY(etags.emplace_back(),
             co_await retry_in_outage(context_, number > 1, cancel_, [&] { return send_part(upload, number, range); }));
    }
    CO_TRY(co_await require_mark());
    co_return co_await client_.complete_upload(std::move(upload), std::move(etags), std::move(identity), cancel_);
  }

  Task<Result<std::string>> send_part(remote::Upload upload, uint32_t number, ByteRange range) {
    BufferShare share(context_, link_);
    CO_TRY(const std::string body, co_await read(&share, range));
    co_return co_await client_.upload_part(std::move(upload), number, remote::Body(body), cancel_);
  }

  // Into the heap, so that a slow remote holds none of the buffers that clients need. Each range opens the version
  // anew, which also follows a conversion of its data.
  Task<Result<std::string>> read(BufferShare* share, ByteRange range) {
    CO_TRY(co_await share->take(range.length));
    range_ = range;
    CO_TRY(const auto reader, co_await context_.store.open(link_.name(), {info_.key, info_.version}, this, link_.call));
    std::string body;
    body.reserve(range.length);
    while (body.size() < range.length) {
      CO_TRY(const mem::BufChain piece, co_await reader->next());
      ASSERT(!piece.empty());
      piece.for_each([&](std::span<const std::byte> bytes) {
        body.resize(body.size() + bytes.size());
        mem::copy_payload(context_.core.pool.copied(), std::as_writable_bytes(std::span(body)).last(bytes.size()),
                          bytes);
      });
    }
    co_return body;
  }

  Result<ByteRange> choose(const ObjectInfo& now) override {
    if (now.sequence != info_.sequence) return Error(Errc::not_found, Reason::no_version, "version");
    return range_;
  }

  ReplicationContext& context_;
  const ReplicationLink& link_;
  remote::S3Client& client_;
  const CancelToken cancel_;
  const ObjectInfo& info_;
  const MarkLocation mark_;
  ByteRange range_;
};

}  // namespace

Task<Result<remote::WriteResult>> upload_replica(ReplicationContext* context, const ReplicationLink* link,
                                                 const ReplicationRule* rule, const ObjectInfo* info,
                                                 VersionOrigin origin, MarkLocation mark) {
  ReplicaUpload upload(*context, *link, *info, std::move(mark));
  CO_TRY(remote::WriteResult written, co_await upload.run(rule, std::move(origin)));
  context->metrics.sent.add();
  context->metrics.sent_bytes.add(info->size);
  co_return written;
}

std::optional<remote::Retention> retention_of_replica(const Attributes& attributes, int64_t now_unix_ns) {
  const Retention& retention = attributes.retention;
  // A server refuses a date that has passed by the time the request arrives.
  if (!retention.in_force(now_unix_ns + seconds(5).ns)) return std::nullopt;
  return remote::Retention{
      retention.mode == LockMode::compliance ? remote::LockMode::compliance : remote::LockMode::governance,
      (retention.until_unix_ns - 1) / seconds(1).ns + 1};
}

}  // namespace cairn::object
