#include "object/replication/prefix_owner.h"

#include <fmt/format.h>

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/printable.h"
#include "object/replication/remote_versions.h"

namespace cairn::object {
namespace {

// In a reserved folder, which pulls skip.
constexpr const char* kOwnerKey = "cairn-replication/owner";
constexpr uint64_t kLongestOwnerRecord = 4096;

// The id tells buckets of one name apart, also those of different clusters.
std::string owner_record_of(const ReplicationLink& link) { return link.bucket->id.to_string() + " " + link.name(); }

Task<Result<std::optional<std::string>>> read_owner_record(remote::S3Client* client, std::string folder,
                                                           CancelToken cancel) {
  auto found = co_await client->get(folder + kOwnerKey, {.max_bytes = kLongestOwnerRecord}, cancel);
  if (found.code() == Errc::not_found) co_return std::optional<std::string>();
  if (!found) co_return found.error();
  co_return std::optional(std::move(found->body));
}

Result<void> check_owner_record(const ReplicationLink& link, const std::optional<std::string>& owner) {
  if (!owner || *owner == owner_record_of(link)) return {};
  return Error(Errc::condition_failed,
               fmt::format("the prefix of remote '{}' belongs to another bucket, named '{}'; register a remote with "
                           "another prefix, or take this one over with 'cairn replication pull' and 'enable'",
                           link.remote, printable(owner->substr(owner->find(' ') + 1))));
}

// A pull of a shorter prefix would take this one's objects too.
Task<Result<void>> require_no_owner_above(const ReplicationLink* link) {
  for (size_t end = 0; link->whole_bucket && end < link->prefix.size(); end = link->prefix.find('/', end) + 1) {
    const std::string folder = link->prefix.substr(0, end);
    const auto owner = co_await read_owner_record(link->whole_bucket.get(), folder, link->call.cancel);
    // The credentials may be limited to the prefix.
    if (!owner && owner.code() != Errc::permission_denied) co_return owner.error();
    if (check_owner_record(*link, owner.value_or(std::nullopt))) continue;
    co_return Error(Errc::condition_failed,
                    fmt::format("the prefix of remote '{}' lies within '/{}', which belongs to another bucket; "
                                "register a remote with a prefix outside of it",
                                link->remote, printable(folder)));
  }
  co_return Result<void>();
}

// The first key outside Cairn's own folders, which may fill any number of pages.
Task<Result<std::optional<std::string>>> find_first_key(const ReplicationLink* link) {
  for (remote::ListOptions options;;) {
    CO_TRY(remote::ListPage page, co_await link->client->list_versions(options, link->call.cancel));
    for (const remote::ListEntry& entry : page.entries) {
      if (!entry.key.empty() && !is_reserved_remote_key(entry.key)) co_return std::optional(entry.key);
    }
    if (page.cursor.empty()) co_return std::optional<std::string>();
    const std::string last = page.entries.empty() ? "" : page.entries.back().key;
    const std::string folder = last.substr(0, last.find('/') + 1);
    // Their keys are ASCII below '~'.
    if (is_reserved_remote_key(folder) && options.start_after < folder) {
      options = {.start_after = folder + "~"};
    } else {
      options.cursor = std::move(page.cursor);
    }
  }
}

Task<Result<void>> require_empty_prefix(const ReplicationLink* link) {
  CO_TRY(const auto key, co_await find_first_key(link));
  if (!key) co_return Result<void>();
  co_return Error(Errc::condition_failed,
                  fmt::format("the prefix of remote '{}' has objects, such as '{}', and a restore would add them; "
                              "register one with another prefix, or run 'cairn replication pull' if they belong here",
                              link->remote, printable(*key)));
}

}  // namespace

Result<void> require_unreserved_prefix(const ReplicationLink& link) {
  for (std::string_view rest = link.prefix; rest.contains('/'); rest.remove_prefix(rest.find('/') + 1)) {
    if (!is_reserved_remote_key(rest)) continue;
    return Error(Errc::condition_failed,
                 fmt::format("the prefix of remote '{}' is in a folder of Cairn's own data; register one with another",
                             link.remote));
  }
  return {};
}

Task<Result<void>> require_no_other_owner(const ReplicationLink* link, bool is_assigned) {
  CO_TRY(const auto owner, co_await read_owner_record(link->client.get(), "", link->call.cancel));
  if (owner || is_assigned) co_return check_owner_record(*link, owner);
  CO_TRY(co_await require_no_owner_above(link));
  co_return co_await require_empty_prefix(link);
}

Task<Result<void>> claim_prefix(const ReplicationLink* link, bool takes_over) {
  CO_TRY(const auto owner, co_await read_owner_record(link->client.get(), "", link->call.cancel));
  const std::string record = owner_record_of(*link);
  if (owner && (*owner == record || !takes_over)) co_return check_owner_record(*link, owner);
  CO_TRY(co_await link->client->put(kOwnerKey, remote::Body(record), {}, link->call.cancel));
  co_return Result<void>();
}

}  // namespace cairn::object
