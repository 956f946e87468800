#include "object/replication/context.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/crc32c.h"
#include "base/reason.h"
#include "remote/registry.h"

namespace cairn::object {

uint32_t ReplicationContext::cluster_crc() const {
  const Id128 id = core.client.map().cluster;
  return crc32c(id.bytes.data(), id.bytes.size()) + static_cast<uint32_t>(last_loss());
}

uint64_t ReplicationContext::last_loss() const {
  if (!last_loss_at_epoch || last_loss_at_epoch->second != core.client.epoch())
    last_loss_at_epoch = {core.latest_loss(), core.client.epoch()};
  return last_loss_at_epoch->first;
}

Task<Result<ReplicationLink>> ReplicationContext::connect(BucketPtr bucket, std::string remote_name,
                                                          CallContext context) const {
  if (options.remotes == nullptr) co_return Error(Errc::unavailable, "this node can't reach remotes yet; try again");
  const Result<remote::Remote> found = co_await remotes.get(remote_name, core.call(context));
  if (found.code() == Errc::not_found)
    co_return Error(Errc::invalid_argument,
                    fmt::format("there is no remote '{}'; register it with 'cairn remote create'", remote_name));
  if (!found) co_return found.error();
  CO_TRY(auto client, options.remotes->open(found->settings));
  CO_TRY(const remote::Location location, remote::parse_url(found->settings.url));
  ReplicationLink link{std::move(bucket), std::move(remote_name), std::move(client), context, location.prefix};
  if (!location.prefix.empty()) {
    remote::Settings whole = found->settings;
    whole.url = fmt::format("{}://{}/{}", location.tls ? "https" : "http", location.host, location.bucket);
    CO_TRY(link.whole_bucket, options.remotes->open(whole));
  }
  co_return link;
}

BufferShare::BufferShare(ReplicationContext& context, const ReplicationLink& link)
    : context_(context),
      cancel_(link.call.cancel),
      remote_bytes_(
          context.remote_buffer_bytes.try_emplace(link.remote, context.core.loop, context.options.buffer_bytes)
              .first->second) {}

BufferShare::~BufferShare() {
  context_.buffer_bytes.give(bytes_);
  remote_bytes_.give(bytes_);
}

Task<Result<void>> BufferShare::take(uint64_t bytes) {
  ASSERT(bytes_ == 0);
  bytes = std::min(bytes, context_.options.buffer_bytes);
  CO_TRY(co_await remote_bytes_.take(bytes, cancel_));
  Result<void> taken = co_await context_.buffer_bytes.take(bytes, cancel_);
  if (taken) {
    bytes_ = bytes;
  } else {
    remote_bytes_.give(bytes);
  }
  co_return taken;
}

bool is_lasting_failure(const Error& error) {
  const Errc code = error.code();
  return code == Errc::invalid_argument || code == Errc::unsupported || code == Errc::too_large ||
         code == Errc::permission_denied || code == Errc::corrupt || lacks_encryption_key(error);
}

bool lacks_encryption_key(const Error& error) { return error.reason() == Reason::no_encryption_key; }

std::string describe_failure(const Error& error) {
  constexpr size_t kLongest = 600;
  constexpr size_t kHead = 150;
  const Reason reason = error.reason();
  if (reason == Reason::no_encryption_key) return "its encryption key is missing; see 'cairn kms list'";
  if (reason == Reason::object_lost) return "its data is lost; see 'cairn check lost'";
  // These messages only name what is missing, so they need the code.
  const bool is_terse = reason == Reason::no_bucket || reason == Reason::no_key || reason == Reason::no_version ||
                        reason == Reason::no_upload || error.message().empty();
  const std::string text = is_terse ? error.to_string() : error.message();
  // The cause follows the key, which may be long.
  return text.size() <= kLongest ? text : text.substr(0, kHead) + "..." + text.substr(text.size() - kLongest + kHead);
}

Task<Result<void>> require_remote_versioning(const ReplicationLink* link) {
  CO_TRY(const remote::Versioning versioning, co_await link->client->versioning(link->call.cancel));
  if (versioning == remote::Versioning::enabled) co_return Result<void>();
  co_return Error(Errc::condition_failed,
                  fmt::format("the bucket of remote '{}' needs versioning; enable it there, without excluded prefixes",
                              link->remote));
}

}  // namespace cairn::object
