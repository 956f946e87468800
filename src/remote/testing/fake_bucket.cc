#include "remote/testing/fake_bucket.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/assert.h"
#include "base/crc32c.h"
#include "base/decimal.h"

namespace cairn::remote {
namespace {

std::string fake_etag(std::string_view body) {
  return fmt::format("\"{:024x}{:08x}\"", body.size(), crc32c(std::as_bytes(std::span(body))));
}

bool has_header(const Headers& headers, std::string_view name, std::string_view value) {
  const auto found = headers.find(name);
  return found != headers.end() && found->second == value;
}

Result<void> check_room(const FakeBucket& bucket, uint64_t bytes) {
  if (bucket.capacity_bytes == UINT64_MAX || bucket.used_bytes() + bytes <= bucket.capacity_bytes) return {};
  return Error(Errc::no_space, "the remote is full or over its quota");
}

WriteResult add_version(FakeBucket& bucket, const std::string& key, FakeVersion version) {
  version.sequence = ++bucket.last_sequence;
  version.id = bucket.objects_hide_folders ? fmt::format("00000000-0000-4000-8000-{:012}", version.sequence)
                                           : fmt::format("v{}", version.sequence);
  if (bucket.versioning != Versioning::enabled) version.id = "null";
  WriteResult result{.etag = version.etag, .version_id = bucket.versioning == Versioning::off ? "" : version.id};
  auto& versions = bucket.objects[key];
  std::erase_if(versions, [&](const FakeVersion& old) { return old.id == version.id; });
  versions.push_back(std::move(version));
  return result;
}

// MinIO walks down from the folder of the prefix, and doesn't enter one that has the name of an object.
bool is_hidden(const FakeBucket& bucket, const std::string& prefix, const std::string& key) {
  if (!bucket.objects_hide_folders) return false;
  const size_t folder_end = prefix.rfind('/');
  for (size_t slash = key.find('/', folder_end == std::string::npos ? 0 : folder_end); slash < key.size() - 1;
       slash = key.find('/', slash + 1)) {
    if (bucket.objects.contains(key.substr(0, slash))) return true;
  }
  return false;
}

}  // namespace

void FakeBucket::enable_lock(uint32_t default_days, LockMode mode) {
  versioning = Versioning::enabled;
  lock = {.enabled = true, .default_mode = mode, .default_days = default_days};
}

FakeVersion* FakeBucket::find(const std::string& key, const std::string& version_id) {
  const auto object = objects.find(key);
  if (object == objects.end()) return nullptr;
  auto& versions = object->second;
  const auto found =
      version_id.empty() ? versions.end() - 1 : std::ranges::find(versions, version_id, &FakeVersion::id);
  return found == versions.end() || found->is_delete_marker ? nullptr : &*found;
}

std::vector<std::string> FakeBucket::keys(const std::string& prefix) const {
  std::vector<std::string> found;
  for (const auto& [key, versions] : objects) {
    if (key.starts_with(prefix) && !versions.back().is_delete_marker) found.push_back(key);
  }
  return found;
}

uint64_t FakeBucket::used_bytes() const {
  uint64_t bytes = 0;
  for (const auto& [key, versions] : objects) {
    for (const FakeVersion& version : versions) bytes += version.body.size();
  }
  for (const auto& [id, upload] : uploads) {
    for (const auto& [number, part] : upload.parts) bytes += part.size();
  }
  return bytes;
}

void FakeBucket::corrupt(const std::string& key, uint64_t offset) {
  FakeVersion* const version = find(key);
  ASSERT(version != nullptr && !version->body.empty());
  version->body[offset % version->body.size()] ^= 1;
}

Result<WriteResult> FakeBucket::put(const std::string& key, std::string body, PutOptions options, int64_t now_unix_s) {
  if (key.empty()) return Error(Errc::invalid_argument, "the key is empty");
  if (honors_conditions) {
    const FakeVersion* const current = find(key);
    const bool must_match = options.headers.contains("if-match");
    if (must_match && current == nullptr) return Error(Errc::not_found, "not found");
    if ((must_match && !has_header(options.headers, "if-match", current->etag)) ||
        (options.headers.contains("if-none-match") && current != nullptr)) {
      return Error(Errc::condition_failed, "the request's condition does not hold");
    }
  }
  const bool legal_hold = has_header(options.headers, "x-amz-object-lock-legal-hold", "ON");
  if ((options.retention || legal_hold) && !lock.enabled) {
    return Error(Errc::invalid_argument, "the bucket has no object lock");
  }
  if (options.retention && options.retention->until_unix_s <= now_unix_s) {
    return Error(Errc::invalid_argument, "the retention ends in the past");
  }
  if (!options.retention && lock.default_days > 0) {
    options.retention = {lock.default_mode, now_unix_s + int64_t{lock.default_days} * 86'400};
  }
  TRY(check_room(*this, body.size()));
  std::string etag = fake_etag(body);
  return add_version(*this, key,
                     {.body = std::move(body),
                      .etag = std::move(etag),
                      .modified_unix_s = now_unix_s,
                      .headers = std::move(options.headers),
                      .tags = std::move(options.tags),
                      .retention = options.retention,
                      .legal_hold = legal_hold});
}

Result<WriteResult> FakeBucket::remove(const std::string& key, const DeleteOptions& options, int64_t now_unix_s) {
  if (options.version_id.empty() && versioning != Versioning::off) {
    return add_version(*this, key,
                       {.is_delete_marker = true, .modified_unix_s = now_unix_s, .headers = options.headers});
  }
  if (denies_delete_version) return Error(Errc::permission_denied, "access denied");
  const std::string id = options.version_id.empty() ? "null" : options.version_id;
  if (const FakeVersion* const version = find(key, id)) {
    if (version->legal_hold || (version->retention && version->retention->until_unix_s > now_unix_s)) {
      return Error(Errc::permission_denied, "object lock protects the version");
    }
  }
  std::erase_if(objects[key], [&](const FakeVersion& version) { return version.id == id; });
  if (objects[key].empty()) objects.erase(key);
  return WriteResult{.version_id = options.version_id};
}

// A cursor is "SEQUENCE NAME": the listing goes on with older versions of that name, and then with later names.
ListPage FakeBucket::list(const ListOptions& options, bool versions) const {
  const size_t space = options.cursor.find(' ');
  uint64_t after_sequence = parse_decimal(options.cursor.substr(0, space)).value_or(0);
  std::string after = options.cursor.empty() ? options.start_after : options.cursor.substr(space + 1);
  ListPage page;
  for (auto it = objects.lower_bound(std::max(options.prefix, after));
       it != objects.end() && it->first.starts_with(options.prefix); ++it) {
    const auto& [key, history] = *it;
    if (is_hidden(*this, options.prefix, key)) continue;
    const size_t cut =
        options.delimiter.empty() ? std::string::npos : key.find(options.delimiter, options.prefix.size());
    const bool is_folder = cut != std::string::npos;
    const std::string name = is_folder ? key.substr(0, cut + options.delimiter.size()) : key;
    for (auto version = history.rbegin(); version != history.rend(); ++version) {
      const bool is_latest = version == history.rbegin();
      if (!versions && (!is_latest || version->is_delete_marker)) break;
      if (name == after && version->sequence >= after_sequence) continue;
      if (page.entries.size() + page.common_prefixes.size() >= std::clamp(options.max_keys, 1U, 1000U)) {
        page.cursor = fmt::format("{} {}", after_sequence, after);
        return page;
      }
      if (is_folder) {
        page.common_prefixes.push_back(name);
      } else {
        page.entries.push_back({.key = key,
                                .size = version->body.size(),
                                .etag = version->etag,
                                .modified_unix_s = version->modified_unix_s,
                                .version_id = versions ? version->id : "",
                                .is_latest = is_latest,
                                .is_delete_marker = version->is_delete_marker,
                                .received_unix_s = version->received_unix_s,
                                .is_archived = version->archived});
      }
      after = name;
      after_sequence = versions && !is_folder ? version->sequence : 0;
    }
  }
  return page;
}

Result<std::string> FakeBucket::upload_part(const std::string& upload_id, uint32_t number, std::string body) {
  if (!uploads.contains(upload_id)) return Error(Errc::not_found, "no such upload");
  if (number == 0 || number > S3Client::kMaxParts) return Error(Errc::invalid_argument, "invalid part number");
  TRY(check_room(*this, body.size()));
  return fake_etag(uploads[upload_id].parts[number] = std::move(body));
}

Result<WriteResult> FakeBucket::complete_upload(const std::string& upload_id, const std::vector<std::string>& etags,
                                                Headers headers, int64_t now_unix_s) {
  if (!uploads.contains(upload_id)) return Error(Errc::not_found, "no such upload");
  if (etags.empty()) return Error(Errc::invalid_argument, "an upload needs a part");
  const auto& parts = uploads[upload_id].parts;
  std::string body;
  for (uint32_t number = 1; number <= etags.size(); ++number) {
    const auto part = parts.find(number);
    if (part == parts.end() || fake_etag(part->second) != etags[number - 1] ||
        (number < etags.size() && part->second.size() < min_part_bytes)) {
      return Error(Errc::invalid_argument, fmt::format("part {} is missing, different or too small", number));
    }
    body += part->second;
  }
  // Taken out first, so that its bytes don't count twice.
  auto upload = uploads.extract(upload_id);
  PutOptions options = upload.mapped().options;
  options.headers.merge(headers);
  auto result = put(upload.mapped().key, std::move(body), std::move(options), now_unix_s);
  if (!result) uploads.insert(std::move(upload));
  return result;
}

}  // namespace cairn::remote
