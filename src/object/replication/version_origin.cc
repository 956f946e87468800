#include "object/replication/version_origin.h"

#include <algorithm>
#include <span>
#include <utility>

#include "base/base64.h"
#include "base/crc32c.h"
#include "base/hex.h"
#include "base/sha256.h"
#include "object/records/record_fields.h"
#include "object/replication.h"

namespace cairn::object {
namespace {

constexpr std::string_view kDetailsPrefix = "cairn-replication/";
constexpr std::string_view kBackupsPrefix = "cairn-backup/";
constexpr size_t kDetailsDigestBytes = 16;
constexpr size_t kLongestImportedEtag = 64;

std::string digest_of_details(std::string_view details) {
  const Sha256 hash = sha256(details);
  return {reinterpret_cast<const char*>(hash.data()), kDetailsDigestBytes};
}

std::string encode_details(const ObjectInfo& info, bool with_retention) {
  Attributes attributes = info.attributes;
  attributes.tags.clear();
  if (!with_retention) attributes.retention = {};
  // A legal hold is never recorded, so the field's presence says that the retention is.
  attributes.legal_hold = with_retention ? std::optional(false) : std::nullopt;
  attributes.storage_class.clear();
  proto::VersionDetails message;
  set_attributes(*message.mutable_attributes(), attributes);
  message.set_modified_unix_ns(info.modified_unix_ns);
  if (info.checksum) set_checksum(*message.mutable_checksum(), *info.checksum);
  for (const PartInfo& part : info.parts) {
    if (const int last = message.part_sizes_size() - 1; last >= 0 && message.part_sizes(last) == part.size) {
      message.set_part_counts(last, message.part_counts(last) + 1);
    } else {
      message.add_part_sizes(part.size);
      message.add_part_counts(1);
    }
  }
  return message.SerializeAsString();
}

Result<VersionOrigin> parse_version_origin(std::string_view header) {
  const std::string bytes = from_base64(header).value_or("");
  TRY(const auto in, unseal<proto::VersionOrigin>(RecordType::version_origin, "origin of a replica", bytes));
  TRY(Encryption encryption, get_encryption(in.encryption()));
  const auto is_plain = [](char c) { return c >= ' ' && c <= '~' && c != '"'; };
  if (in.sequence() < kLowestImportedSequence || in.sequence() > uint64_t{INT64_MAX} || in.modified_unix_ns() < 0 ||
      in.etag().size() > kLongestImportedEtag || !std::ranges::all_of(in.etag(), is_plain))
    return Errc::corrupt;
  return VersionOrigin{.version = {in.sequence(), in.is_null(), in.modified_unix_ns(), in.edits(), in.etag()},
                       .size = in.size(),
                       .key_crc = in.key_crc32c(),
                       .storage_class = in.storage_class(),
                       .encryption = std::move(encryption),
                       .object_lock = in.object_lock(),
                       .digest = in.digest(),
                       .details = in.details(),
                       .cluster_crc = in.cluster_crc32c()};
}

}  // namespace

VersionOrigin VersionOrigin::of(const ObjectInfo& info, bool object_lock) {
  VersionOrigin origin{.version = {imported_sequence(info), info.version == kNullVersion, info.modified_unix_ns,
                                   info.replication.edits, info.etag},
                       .size = info.size,
                       .key_crc = crc32c(info.key.data(), info.key.size()),
                       .storage_class = info.attributes.storage_class,
                       .encryption = info.encryption,
                       // The caller's settings may be older than the version's locks.
                       .object_lock = object_lock || info.attributes.legal_hold == true ||
                                      info.attributes.retention.mode != LockMode::none,
                       .details = encode_details(info, false)};
  origin.encryption.wrapped_key.clear();
  origin.encryption.key_version = 0;
  origin.digest = digest_of_details(origin.details);
  return origin;
}

std::optional<VersionOrigin> VersionOrigin::of_replica(std::string_view key, const remote::ObjectInfo& object) {
  auto header = object.headers.find(kReplicaOriginHeader);
  if (header == object.headers.end())
    header = object.headers.find(std::string(kUserMetadataPrefix).append(kOriginMetadata));
  if (header == object.headers.end()) return std::nullopt;
  Result<VersionOrigin> origin = parse_version_origin(header->second);
  if (!origin || origin->size != object.size || origin->key_crc != crc32c(key.data(), key.size())) return std::nullopt;
  const std::string md5 = md5_of_remote_object(object);
  // A version with parts is always sent in parts, so it has no MD5 there.
  if (!md5.empty() && origin->version.etag.size() >= kMd5HexDigits && origin->version.etag != md5) return std::nullopt;
  return *std::move(origin);
}

void VersionOrigin::record_retention(const ObjectInfo& info) {
  details = encode_details(info, true);
  digest = digest_of_details(details);
}

bool VersionOrigin::precedes_post(const remote::ListEntry& entry, const remote::ObjectInfo& object) const {
  return object.headers.contains(kReplicaOriginHeader) &&
         entry.modified_unix_s > version.modified_unix_ns / seconds(1).ns;
}

std::string VersionOrigin::to_header() const {
  proto::VersionOrigin message;
  message.set_sequence(version.sequence);
  message.set_is_null(version.is_null);
  message.set_modified_unix_ns(version.modified_unix_ns);
  message.set_edits(version.edits);
  message.set_etag(version.etag);
  message.set_size(size);
  message.set_key_crc32c(key_crc);
  message.set_storage_class(storage_class);
  ASSERT(encryption.wrapped_key.empty());
  if (encryption.mode != EncryptionMode::none) set_encryption(*message.mutable_encryption(), encryption);
  message.set_object_lock(object_lock);
  message.set_digest(digest);
  message.set_details(details);
  message.set_cluster_crc32c(cluster_crc);
  const std::string bytes = seal(RecordType::version_origin, message);
  return to_base64(bytes);
}

std::string VersionOrigin::details_key() const {
  return std::string(kDetailsPrefix) + to_hex(std::as_bytes(std::span(digest)));
}

Result<VersionDetails> VersionOrigin::parse_details() const {
  const auto damaged = [] { return Error(Errc::corrupt, "its attributes at the remote are corrupt"); };
  proto::VersionDetails in;
  if (digest_of_details(details) != digest || !in.ParseFromString(details) ||
      in.part_sizes_size() != in.part_counts_size())
    return damaged();
  VersionDetails out;
  TRY(out.attributes, get_attributes(in.attributes()));
  out.has_retention = std::exchange(out.attributes.legal_hold, std::nullopt).has_value();
  if (in.has_checksum()) out.checksum = get_checksum(in.checksum());
  uint64_t total = 0;
  for (int i = 0; i < in.part_sizes_size(); ++i) {
    if (out.part_sizes.size() + in.part_counts(i) > remote::S3Client::kMaxParts || in.part_sizes(i) > size)
      return damaged();
    out.part_sizes.insert(out.part_sizes.end(), size_t{in.part_counts(i)}, in.part_sizes(i));
    total += in.part_counts(i) * in.part_sizes(i);
  }
  if (!out.part_sizes.empty() && total != size) return damaged();
  return out;
}

uint64_t imported_sequence(const ObjectInfo& info) {
  return info.sequence != 0 ? info.sequence
                            : kLowestImportedSequence + static_cast<uint64_t>(info.modified_unix_ns) / 1000;
}

int64_t unix_ns_of_sequence(uint64_t imported) {
  return static_cast<int64_t>(imported < kLowestTimedSequence ? imported * 1000 : imported);
}

std::string format_replica_header(const ImportedVersion& version) {
  return VersionOrigin{.version = version}.to_header();
}

Result<ImportedVersion> parse_replica_header(std::string_view value) {
  Result<VersionOrigin> origin = parse_version_origin(value);
  if (!origin)
    return Error(Errc::invalid_argument, "The header x-cairn-replica is malformed, or comes from a newer release.");
  return std::move(origin->version);
}

bool is_reserved_remote_key(std::string_view key) {
  // Some servers and proxies normalize paths.
  while (key.starts_with('/') || key.starts_with("./")) key.remove_prefix(1);
  return key.starts_with(kDetailsPrefix) || key.starts_with(kBackupsPrefix);
}

bool is_portable_header(std::string_view name) {
  return name == "cache-control" || name == "content-disposition" || name == "content-encoding" ||
         name == "content-language" || name == "expires";
}

void take_metadata(Attributes& attributes, const remote::Headers& headers) {
  attributes.user_metadata.clear();
  std::erase_if(attributes.headers, [](const auto& header) { return is_portable_header(header.first); });
  for (const auto& [name, value] : headers) {
    if (name == "content-type") attributes.content_type = value;
    if (is_portable_header(name)) attributes.headers[name] = value;
    if (name.starts_with(kUserMetadataPrefix))
      attributes.user_metadata[name.substr(kUserMetadataPrefix.size())] = value;
  }
  attributes.user_metadata.erase(std::string(kOriginMetadata));
}

std::string unquoted_etag(std::string_view etag) {
  std::string bare(etag);
  std::erase(bare, '"');
  return bare;
}

std::string md5_of_remote_object(const remote::ObjectInfo& object) {
  std::string etag = unquoted_etag(object.etag);
  if (etag.size() != kMd5HexDigits || object.headers.contains(kEncryptionHeader)) etag.clear();
  return etag;
}

}  // namespace cairn::object
