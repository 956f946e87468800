// S3Client: one bucket of a remote S3 server. It belongs to one loop, allows concurrent calls, and must outlive them.
// Keys are not encoded, and are relative to the remote's prefix, in listings too. An empty version id means the current
// version.
//
// The client retries transient failures a few times. A write may therefore take effect more than once, and an attempt
// that timed out may land after the call has returned, even after a success.
//
//   not_found          no such key, version or upload; never a missing bucket
//   condition_failed   If-Match or If-None-Match failed, possibly because of this call's own earlier attempt
//   unauthenticated    wrong credentials or clock
//   permission_denied  refused by a policy or by object lock
//   no_space           the server is full, or a quota is reached
//   unavailable        unreachable, stalled or failing server; TLS failure; missing bucket; wrong region
//   invalid_argument   the server will never accept this request
//   unsupported        the server lacks the operation
//   too_large          the response is over its limit
//   protocol_error     the response is not S3's
//   the token's reason cancelled; the call ends promptly
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "base/units.h"
#include "mem/buf_chain.h"
#include "reactor/cancel.h"
#include "reactor/task.h"
#include "remote/settings.h"

namespace cairn::remote {

using Headers = std::map<std::string, std::string, std::less<>>;  // names in lower case
using Tags = std::map<std::string, std::string, std::less<>>;

// A view of the bytes to upload. The caller keeps them alive and unchanged until the call returns.
class Body {
 public:
  Body() = default;
  explicit Body(std::string_view bytes) { append(bytes); }
  explicit Body(std::span<const std::byte> bytes) { append(bytes); }
  explicit Body(const mem::BufChain& chain) {
    chain.for_each([this](std::span<const std::byte> bytes) { append(bytes); });
  }

  void append(std::string_view bytes) {
    if (!bytes.empty()) pieces_.push_back(bytes);
    size_ += bytes.size();
  }
  void append(std::span<const std::byte> bytes) {
    append(std::string_view(reinterpret_cast<const char*>(bytes.data()), bytes.size()));
  }
  const std::vector<std::string_view>& pieces() const { return pieces_; }
  size_t size() const { return size_; }

 private:
  std::vector<std::string_view> pieces_;
  size_t size_ = 0;
};

enum class LockMode : uint8_t { governance, compliance };

struct Retention {
  LockMode mode = LockMode::governance;
  int64_t until_unix_s = 0;
  bool operator==(const Retention&) const = default;
};

struct LockConfiguration {
  bool enabled = false;
  LockMode default_mode = LockMode::governance;
  uint32_t default_days = 0;  // 0: no default retention
};

enum class Versioning : uint8_t { off, enabled, suspended };

struct PutOptions {
  Headers headers{};  // content-type, x-amz-meta-*, if-none-match and the like; some servers ignore conditions
  Tags tags{};
  std::optional<Retention> retention{};
  // The body carries its own MAC, so a CRC may protect the upload instead of the much slower MD5.
  bool authenticated = false;
};

struct WriteResult {
  std::string etag{};        // with its quotes
  std::string version_id{};  // empty without versioning
  Headers headers{};         // of the response
};

struct GetOptions {
  std::string version_id{};
  // The range is cut at the object's end. One that starts at or beyond the end fails with invalid_argument.
  uint64_t offset = 0;
  uint64_t length = 0;             // 0: to the end
  uint64_t max_bytes = 64 * kMiB;  // if `length` is 0
  Headers headers{};
};

struct ObjectInfo {
  uint64_t size = 0;  // of the whole object
  std::string etag{};
  std::string version_id{};
  int64_t modified_unix_s = 0;
  Headers headers{};  // of the response
};

struct GetResult {
  ObjectInfo info{};
  std::string body{};
};

struct ListOptions {
  std::string prefix{};
  std::string delimiter{};
  std::string start_after{};  // a key; used on the first page
  std::string cursor{};       // ListPage::cursor of the previous page
  uint32_t max_keys = 1000;   // at most 1000
};

struct ListEntry {
  std::string key{};
  uint64_t size = 0;
  std::string etag{};
  int64_t modified_unix_s = 0;
  // Only list_versions() sets these.
  std::string version_id{};
  bool is_latest = true;
  bool is_delete_marker = false;
  int64_t received_unix_s = 0;  // of a replica at a Cairn, whose sender has chosen modified_unix_s
  // Both listings set this: its storage class allows no reads.
  bool is_archived = false;
};

// A page may be short or empty without being the last.
struct ListPage {
  std::vector<ListEntry> entries{};  // by key, then newest first
  std::vector<std::string> common_prefixes{};
  std::string cursor{};  // opaque; empty on the last page
};

struct DeleteOptions {
  std::string version_id{};
  Headers headers{};
};

struct Upload {
  std::string key{};
  std::string id{};
};

class S3Client {
 public:
  static constexpr uint64_t kMinPartBytes = 5 * kMiB;
  static constexpr uint32_t kMaxParts = 10'000;

  virtual ~S3Client() = default;

  virtual Task<Result<WriteResult>> put(std::string key, Body body, PutOptions options, CancelToken cancel) = 0;
  virtual Task<Result<GetResult>> get(std::string key, GetOptions options, CancelToken cancel) = 0;
  // Ignores the range.
  virtual Task<Result<ObjectInfo>> head(std::string key, GetOptions options, CancelToken cancel) = 0;
  // Removing what does not exist succeeds. Without a version id, a versioned bucket adds a delete marker.
  virtual Task<Result<WriteResult>> remove(std::string key, DeleteOptions options, CancelToken cancel) = 0;
  virtual Task<Result<ListPage>> list(ListOptions options, CancelToken cancel) = 0;
  virtual Task<Result<ListPage>> list_versions(ListOptions options, CancelToken cancel) = 0;

  // Parts are numbered from 1. All but the last have at least kMinPartBytes, and R2 needs them equal in size.
  virtual Task<Result<Upload>> create_upload(std::string key, PutOptions options, CancelToken cancel) = 0;
  // Returns the part's ETag.
  virtual Task<Result<std::string>> upload_part(Upload upload, uint32_t number, Body body, CancelToken cancel) = 0;
  // not_found may mean that an earlier attempt has completed the upload.
  virtual Task<Result<WriteResult>> complete_upload(Upload upload, std::vector<std::string> etags, Headers headers,
                                                    CancelToken cancel) = 0;
  // Aborting what does not exist succeeds.
  virtual Task<Result<void>> abort_upload(Upload upload, CancelToken cancel) = 0;

  virtual Task<Result<Tags>> get_tags(std::string key, std::string version_id, CancelToken cancel) = 0;
  virtual Task<Result<void>> put_tags(std::string key, std::string version_id, Tags tags, CancelToken cancel) = 0;
  virtual Task<Result<std::optional<Retention>>> get_retention(std::string key, std::string version_id,
                                                               CancelToken cancel) = 0;
  // Shortening a retention fails with permission_denied.
  virtual Task<Result<void>> put_retention(std::string key, std::string version_id, Retention retention,
                                           CancelToken cancel) = 0;
  virtual Task<Result<bool>> get_legal_hold(std::string key, std::string version_id, CancelToken cancel) = 0;
  virtual Task<Result<void>> put_legal_hold(std::string key, std::string version_id, bool on, CancelToken cancel) = 0;

  // A server without the feature reports it as off.
  virtual Task<Result<Versioning>> versioning(CancelToken cancel) = 0;
  virtual Task<Result<LockConfiguration>> lock_configuration(CancelToken cancel) = 0;
  // Sends a small listing, so it also checks the endpoint, the credentials and the bucket.
  virtual Task<Result<int64_t>> server_time_unix_s(CancelToken cancel) = 0;
};

// Makes the clients of one loop, and outlives them.
class ClientFactory {
 public:
  virtual ~ClientFactory() = default;
  // Cheap, and without I/O. Errors: those of validate().
  virtual Result<std::unique_ptr<S3Client>> open(const Settings& settings) = 0;
};

}  // namespace cairn::remote
