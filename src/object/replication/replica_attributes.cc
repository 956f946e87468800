#include "object/replication/replica_attributes.h"

#include <optional>

#include "object/replication/remote_versions.h"
#include "object/replication/send/replica_upload.h"

namespace cairn::object {

Task<Result<void>> update_replica_tags(const ReplicationLink* link, const ObjectInfo* info,
                                       std::string remote_version) {
  remote::S3Client& client = *link->client;
  const CancelToken cancel = link->call.cancel;
  const Attributes& attributes = info->attributes;
  const remote::Tags tags(attributes.tags.begin(), attributes.tags.end());
  const Result<remote::Tags> old_tags = co_await client.get_tags(info->key, remote_version, cancel);
  if (!old_tags && old_tags.code() != Errc::unsupported) co_return old_tags.error();
  if (old_tags.value_or(remote::Tags()) != tags)
    CO_TRY(co_await client.put_tags(info->key, remote_version, tags, cancel));
  co_return Result<void>();
}

Task<Result<bool>> update_replica_locks(const ReplicationLink* link, const ObjectInfo* info, std::string key,
                                        std::string remote_version, int64_t now_unix_ns) {
  remote::S3Client& client = *link->client;
  const CancelToken cancel = link->call.cancel;
  const Attributes& attributes = info->attributes;
  // Separate attributes keep their hold, because another version may share them.
  if (attributes.legal_hold && (*attributes.legal_hold || key == info->key))
    CO_TRY(co_await client.put_legal_hold(key, remote_version, *attributes.legal_hold, cancel));
  const std::optional<remote::Retention> wanted = retention_of_replica(attributes, now_unix_ns);
  if (!wanted && !link->bucket->config.object_lock) co_return true;
  const auto read = co_await client.get_retention(key, remote_version, cancel);
  // A remote without object lock refuses the request.
  if (!read && (wanted || !is_lasting_failure(read.error()))) co_return read.error();
  const remote::Retention old = read.value_or(std::nullopt).value_or(remote::Retention());
  const bool in_force = old.until_unix_s > now_unix_ns / seconds(1).ns;
  if (!wanted) co_return !in_force;
  // A retention there is only extended. A shorter one or another mode would need the right to bypass it.
  if (old.until_unix_s >= wanted->until_unix_s) co_return old == *wanted;
  const remote::Retention extended{in_force ? old.mode : wanted->mode, wanted->until_unix_s};
  CO_TRY(co_await client.put_retention(key, remote_version, extended, cancel));
  co_return extended == *wanted;
}

Task<Result<void>> repair_remote_details(ReplicationContext* context, const ReplicationLink* link,
                                         const VersionOrigin* origin) {
  const std::string key = origin->details_key();
  const auto got = co_await read_remote_range(context, link, key, {.max_bytes = origin->details.size()});
  if (got && got->body == origin->details) co_return Result<void>();
  if (!got && got.code() != Errc::not_found && !is_lasting_failure(got.error())) co_return got.error();
  CO_TRY(co_await link->client->put(key, remote::Body(origin->details), {}, link->call.cancel));
  co_return Result<void>();
}

}  // namespace cairn::object
