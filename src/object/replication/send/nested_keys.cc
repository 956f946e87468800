#include "object/replication/send/nested_keys.h"

#include <fmt/format.h>

#include <optional>
#include <utility>

#include "object/replication/checks/read_back.h"

namespace cairn::object {
namespace {

bool is_uuid(std::string_view version_id) {
  return version_id.size() == 36 && version_id[8] == '-' && version_id[23] == '-';
}

// The first version or delete marker other than those of the key `except`. A folder before it ends the search.
Task<Result<std::optional<remote::ListEntry>>> first_remote_version(remote::S3Client* client, CancelToken cancel,
                                                                    remote::ListOptions options,
                                                                    std::string except = "") {
  for (options.max_keys = 2;;) {
    CO_TRY(remote::ListPage page, co_await client->list_versions(options, cancel));
    for (remote::ListEntry& entry : page.entries) {
      if (entry.key != except) co_return std::optional(std::move(entry));
    }
    if (page.cursor.empty() || !page.common_prefixes.empty()) co_return std::optional<remote::ListEntry>();
    options.cursor = std::move(page.cursor);
  }
}

// Folder objects on MinIO have no version id that would tell, and neither have objects written without versioning.
Task<Result<void>> learn_server_kind(const ReplicationLink* link, remote::S3Client* client, std::string folder) {
  if (link->lists_nested_keys.has_value()) co_return Result<void>();
  CO_TRY(const auto page, co_await client->list_versions({.prefix = std::move(folder)}, link->call.cancel));
  for (const remote::ListEntry& entry : page.entries) note_server_kind(*link, entry.version_id);
  co_return Result<void>();
}

// A listing of the folder would not tell: with several erasure sets, an object hides only the keys of its own set.
Task<Result<bool>> hides_folder(const ReplicationLink* link, remote::S3Client* client, std::string key) {
  // Without the delimiter, MinIO would read the whole folder of that name.
  CO_TRY(const auto first, co_await first_remote_version(client, link->call.cancel, {.prefix = key, .delimiter = "/"}));
  if (!first || first->key != key) co_return false;
  note_server_kind(*link, first->version_id);
  CO_TRY(co_await learn_server_kind(link, client, key + '/'));
  co_return link->lists_nested_keys == false;
}

Error prefix_is_hidden(const ReplicationLink& link) {
  return {Errc::unsupported,
          fmt::format("an object in the remote's bucket has the name of the prefix '{}', and hides it "
                      "from listings; delete its versions and delete markers, or use another prefix",
                      link.prefix)};
}

Task<Result<bool>> lists_anything(const ReplicationLink* link) {
  const remote::ListOptions options{.delimiter = "/", .max_keys = 2};
  CO_TRY(const remote::ListPage page, co_await link->client->list_versions(options, link->call.cancel));
  co_return !page.entries.empty() || !page.common_prefixes.empty() || !page.cursor.empty();
}

}  // namespace

void note_server_kind(const ReplicationLink& link, std::string_view version_id) {
  if (!version_id.empty() && version_id != "null") link.lists_nested_keys = !is_uuid(version_id);
}

Task<Result<void>> require_no_nested_keys(const ReplicationLink* link, std::string key) {
  constexpr size_t kLongestRemoteKey = 1024;
  if (link->lists_nested_keys == true || key.ends_with('/') || key.size() >= kLongestRemoteKey)
    co_return Result<void>();
  CO_TRY(const auto nested,
         co_await first_remote_version(link->client.get(), link->call.cancel, {.prefix = key + '/'}, key + '/'));
  if (!nested) co_return Result<void>();
  note_server_kind(*link, nested->version_id);
  CO_TRY(co_await learn_server_kind(link, link->client.get(), key + '/'));
  if (link->lists_nested_keys != false) co_return Result<void>();
  CO_TRY(const bool hides_already, co_await hides_folder(link, link->client.get(), key));
  if (hides_already) co_return Result<void>();
  co_return Error(Errc::unsupported,
                  fmt::format("it would hide '{}' from the remote's listings; rename it, or use another kind of server",
                              nested->key));
}

Task<Result<void>> require_prefix_unused(const ReplicationLink* link) {
  if (!link->whole_bucket) co_return Result<void>();
  const std::string name = link->prefix.substr(0, link->prefix.size() - 1);
  const Result<bool> is_hidden = co_await hides_folder(link, link->whole_bucket.get(), name);
  // The credentials may be limited to the prefix.
  if (!is_hidden && is_hidden.code() != Errc::permission_denied) co_return is_hidden.error();
  if (is_hidden.value_or(false)) co_return prefix_is_hidden(*link);
  co_return Result<void>();
}

Task<Result<void>> require_listed(const ReplicationLink* link, std::string key) {
  if (link->lists_nested_keys == true) co_return Result<void>();
  if (link->whole_bucket && !link->prefix_is_listed) {
    CO_TRY(co_await require_prefix_unused(link));
    CO_TRY(link->prefix_is_listed, co_await lists_anything(link));
    if (!link->prefix_is_listed) co_return prefix_is_hidden(*link);
  }
  for (size_t slash = key.find('/', 1); slash < key.size() - 1; slash = key.find('/', slash + 1)) {
    CO_TRY(const bool is_hidden, co_await hides_folder(link, link->client.get(), key.substr(0, slash)));
    if (!is_hidden) continue;
    co_return Error(Errc::unsupported,
                    fmt::format("the remote may not list it, because an object there has the name of its folder '{}'; "
                                "rename it, or use another kind of server",
                                key.substr(0, slash)));
  }
  co_return Result<void>();
}

Task<Result<void>> recheck_nested_keys(ReplicationContext* context, const ReplicationLink* link, std::string key) {
  if (link->lists_nested_keys != false || key.ends_with('/')) co_return Result<void>();
  co_return co_await mark_for_read_back(context, link->bucket, {.prefix = key + '/'}, FailedVersions::skip);
}

}  // namespace cairn::object
