// Remotes: buckets of other S3 servers. Only administrators choose the URLs that a node calls. No response contains a
// secret key, a backup key or a proxy's URL.
#include <fmt/format.h>

#include <memory>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/routes/backups/members.h"
#include "admin/routes/groups.h"
#include "backup/backup_manager.h"
#include "base/typed_text.h"
#include "object/replication.h"
#include "reactor/deadline.h"
#include "remote/overlap.h"
#include "remote/registry.h"

namespace cairn::admin {
namespace {

json registered_remote_json(const remote::Remote& remote) {
  const remote::Settings& settings = remote.settings;
  return {{"name", settings.name},
          {"url", settings.url},
          {"region", nullable_text(settings.region)},
          {"access_key", settings.access_key},
          {"has_key", !remote.sealing_key.empty()},
          {"has_ca_certificate", !settings.ca_certificate.empty()},
          {"has_proxy", !settings.proxy.empty()},
          {"rate_limit_bytes_per_second", settings.rate_limit_bytes_per_s},
          {"created_unix_ns", nullable_time(seconds(remote.created_unix_s).ns)}};
}

Result<void> revise_backup_key(std::string& stored, const json& body) {
  if (!has_member(body, "key")) return {};
  TRY(const std::string text, text_member(body, "key", kMaxBodyBytes));
  std::string key = lower_case(trim_blanks(text));
  if (key.empty()) return Error(Errc::invalid_argument, "'key' is empty; give 64 hexadecimal digits, or leave it out");
  if (!stored.empty() && stored != key) {
    return Error(Errc::invalid_argument,
                 "a remote's key cannot be changed, because its backups need it; create a remote with another prefix");
  }
  stored = std::move(key);
  return {};
}

Result<void> revise_remote(remote::Remote& remote, const json& body) {
  remote::Settings& settings = remote.settings;
  TRY(revise_text(settings.url, body, "url", kMaxBodyBytes));
  TRY(revise_text(settings.region, body, "region", kMaxBodyBytes));
  TRY(revise_text(settings.access_key, body, "access_key", kMaxBodyBytes));
  TRY(revise_text(settings.secret_key, body, "secret_key", kMaxBodyBytes));
  TRY(revise_text(settings.ca_certificate, body, "ca_certificate", kMaxBodyBytes));
  TRY(revise_text(settings.proxy, body, "proxy", kMaxBodyBytes));
  TRY(settings.rate_limit_bytes_per_s,
      rate_member(body, "rate_limit_bytes_per_second", settings.rate_limit_bytes_per_s));
  TRY(revise_backup_key(remote.sealing_key, body));
  return remote::validate(settings);
}

JsonTask probe_remote_bucket(const backup::Environment& environment, std::shared_ptr<remote::S3Client> bucket,
                             backup::Repository::Options options, bool must_write) {
  CO_TRY(co_await bucket->server_time_unix_s(options.cancel));
  // Credentials that may not read these two are enough to restore.
  const auto versioning = co_await bucket->versioning(options.cancel);
  if (versioning.code() == Errc::permission_denied && must_write)
    co_return Error(versioning.error()).with_context("backups and replication need s3:GetBucketVersioning");
  if (!versioning && versioning.code() != Errc::permission_denied) co_return versioning.error();
  const auto lock = co_await bucket->lock_configuration(options.cancel);
  if (!lock && lock.code() != Errc::permission_denied) co_return lock.error();
  const bool backs_up = must_write && !options.key.empty();
  if (!lock && backs_up && *versioning != remote::Versioning::off)
    co_return Error(lock.error()).with_context("backups need s3:GetBucketObjectLockConfiguration");
  // Last, because it may bind the bucket to a key that the client discards after a refusal.
  if (!options.key.empty()) {
    CO_TRY(const auto repository, co_await backup::Repository::open(environment, bucket, options));
    if (backs_up) CO_TRY(co_await repository->check_write());
  }
  json features{{"versioning", versioning && *versioning == remote::Versioning::enabled},
                {"object_lock_days", lock && lock->enabled ? lock->default_days : 0}};
  if (lock && lock->enabled && lock->default_days > 0)
    features["object_lock_mode"] = lock->default_mode == remote::LockMode::compliance ? "compliance" : "governance";
  if (!lock && (!versioning || *versioning != remote::Versioning::off)) features["object_lock_mode"] = "unknown";
  co_return features;
}

Result<void> check_bucket_spares_remote(const object::ReplicationStatus& bucket, const std::string& name) {
  if (bucket.remote == name || (bucket.pull && !bucket.pull->finished && bucket.pull->remote == name)) {
    return Error(
        Errc::condition_failed,
        fmt::format("bucket '{}' uses remote '{}'; end its replication or pull first, see 'cairn replication --help'",
                    bucket.bucket, name));
  }
  // Revoking the owner's permission would also remove the rules for the other remote.
  if (bucket.allowed_remote == name && !bucket.remote.empty()) {
    return Error(Errc::condition_failed, fmt::format("the owner of bucket '{}' may use remote '{}'; allow remote '{}' "
                                                     "in its place with 'cairn replication allow'",
                                                     bucket.bucket, name, bucket.remote));
  }
  if (!bucket.remote.empty() || bucket.last_error.empty()) return {};
  return Error(Errc::unavailable, fmt::format("cannot tell whether bucket '{}' uses remote '{}': {}", bucket.bucket,
                                              name, bucket.last_error));
}

// A bucket's versions count as replicated, and its checks have passed, only for the place that its remote had then.
Task<Result<void>> check_place_of_remote(const Call& call, const remote::Remote& remote) {
  object::Replication* const replication = call.api.objects.replication();
  const std::string& name = remote.settings.name;
  CO_TRY(const auto remotes, co_await remote::Registry(call.api.client).list(call.client_context()));
  for (const remote::Remote& other : remotes) {
    const bool is_itself = other.settings.name == name;
    const Result<void> apart = remote::require_backups_apart(remote, other);
    if (replication == nullptr ||
        (is_itself ? remote::is_same_place(other.settings, remote.settings) : apart.has_value()))
      continue;
    CO_TRY(const auto buckets, co_await replication->statuses(call.within()));
    for (const object::ReplicationStatus& bucket : buckets) {
      if (bucket.allowed_remote != other.settings.name) {
        CO_TRY(check_bucket_spares_remote(bucket, other.settings.name));
        continue;
      }
      if (!is_itself) co_return apart;
      co_return Error(Errc::condition_failed,
                      fmt::format("remote '{0}' is assigned to bucket '{1}'; run 'cairn replication disable {1}', "
                                  "change the URL, and enable it again, which sends what is missing there",
                                  name, bucket.bucket));
    }
  }
  co_return Result<void>();
}

// One that has taken the remote just before its move may have sent versions to the old URL.
Task<Result<void>> resync_buckets_of(const Call& call, object::Replication* replication) {
  CO_TRY(const auto buckets, co_await replication->statuses(call.within()));
  for (const object::ReplicationStatus& bucket : buckets) {
    if (bucket.remote == call.name && bucket.configured)
      CO_TRY(co_await replication->resync(bucket.bucket, call.within()));
  }
  co_return Result<void>();
}

// Checks the server, the credentials and the key, and returns the bucket's features.
JsonTask probe_remote(const Call& call, const remote::Remote& remote, bool create_repository, bool must_write = false) {
  CO_TRY(require_backups(call.api.backups));
  const backup::Environment& environment = call.api.backups->environment();
  Deadline deadline(environment.loop, environment.loop.now() + kRemoteCallTimeout, call.cancel);
  CO_TRY(auto bucket, call.api.remotes->open(remote.settings));
  auto features = co_await probe_remote_bucket(
      environment, std::move(bucket),
      {.key = remote.sealing_key, .create = create_repository, .cancel = deadline.token()}, must_write);
  if (!features) co_return error_of_remote(remote.settings.name, features.error());
  co_return features;
}

JsonTask list_remotes(const Call& call) {
  CO_TRY(const auto remotes, co_await remote::Registry(call.api.client).list(call.client_context()));
  co_return json{{"remotes", json_list(remotes, &registered_remote_json)}};
}

JsonTask get_remote(const Call& call) {
  CO_TRY(const auto remote, co_await remote::Registry(call.api.client).get(call.name, call.client_context()));
  co_return registered_remote_json(remote);
}

JsonTask create_remote(const Call& call) {
  CO_TRY(const json body,
         parse_body(call.request, {"name", "url", "access_key", "secret_key", "key", "create", "region",
                                   "ca_certificate", "proxy", "rate_limit_bytes_per_second"}));
  remote::Remote remote{.id = Id128::random(call.secrets)};
  CO_TRY(remote.settings.name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(revise_remote(remote, body));
  CO_TRY(const auto create, optional_flag_member(body, "create"));
  CO_TRY(co_await remote::Registry(call.api.client).check_new(remote.settings, call.client_context()));
  CO_TRY(co_await check_place_of_remote(call, remote));
  CO_TRY(co_await probe_remote(call, remote, create.value_or(true)));
  remote.created_unix_s = call.api.backups->environment().wall.unix_ns() / seconds(1).ns;
  const auto created = co_await remote::Registry(call.api.client).create(std::move(remote), call.client_context());
  // The bucket may now depend on the key, which the CLI would discard after already_exists.
  if (created.code() == Errc::already_exists) co_return Error(Errc::condition_failed, created.error().message());
  if (!created) co_return created.error();
  co_return registered_remote_json(*created);
}

JsonTask update_remote(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"url", "access_key", "secret_key", "key", "create", "region",
                                                    "ca_certificate", "proxy", "rate_limit_bytes_per_second"}));
  CO_TRY(const auto create, optional_flag_member(body, "create"));
  CO_TRY(remote::Remote remote, co_await remote::Registry(call.api.client).get(call.name, call.client_context()));
  const remote::Settings before = remote.settings;
  // A mistyped URL must not become an empty repository that hides the old backups.
  const bool creates_repository = create.value_or(remote.sealing_key.empty());
  CO_TRY(revise_remote(remote, body));
  const bool needs_place = body.contains("url") || body.contains("key");
  if (needs_place) CO_TRY(co_await check_place_of_remote(call, remote));
  // A limit that is too low for the probe must be correctable.
  const bool only_rate = body.size() == 1 && body.contains("rate_limit_bytes_per_second");
  if (!only_rate) CO_TRY(co_await probe_remote(call, remote, creates_repository));
  // A bucket may have taken the remote during the probe.
  if (needs_place) CO_TRY(co_await check_place_of_remote(call, remote));
  CO_TRY(const auto updated,
         co_await remote::Registry(call.api.client).update(std::move(remote), call.client_context()));
  if (!remote::is_same_place(before, updated.settings) && call.api.objects.replication() != nullptr)
    CO_TRY(co_await resync_buckets_of(call, call.api.objects.replication()));
  co_return registered_remote_json(updated);
}

JsonTask check_remote(const Call& call) {
  CO_TRY(const auto remote, co_await remote::Registry(call.api.client).get(call.name, call.client_context()));
  auto features = co_await probe_remote(call, remote, /*create_repository=*/false, /*must_write=*/true);
  if (!features && call.api.backups != nullptr) call.api.backups->suspect_remote(call.name);
  co_return features;
}

JsonTask delete_remote(const Call& call) {
  CO_TRY(require_backups(call.api.backups));
  CO_TRY(co_await remote::Registry(call.api.client).get(call.name, call.client_context()));
  object::Replication* const replication = call.api.objects.replication();
  std::vector<object::ReplicationStatus> buckets;
  if (replication != nullptr) {
    CO_TRY(buckets, co_await replication->statuses(call.within()));
  }
  for (const object::ReplicationStatus& bucket : buckets) CO_TRY(check_bucket_spares_remote(bucket, call.name));
  CO_TRY(co_await call.api.backups->release_remote(call.name, call.client_context()));
  // A later remote of this name must not inherit the permission.
  for (const object::ReplicationStatus& bucket : buckets) {
    if (bucket.allowed_remote == call.name) CO_TRY(co_await replication->allow(bucket.bucket, "", call.within()));
  }
  CO_TRY(co_await remote::Registry(call.api.client).remove(call.name, call.client_context()));
  co_return json{{"deleted", call.name}};
}

}  // namespace

std::vector<Route> remote_routes() {
  return {
      {"GET", "/v1/remotes", kViewers, &list_remotes},
      {"POST", "/v1/remotes", kAdministrators, {&create_remote, 201}, Input::body},
      {"GET", "/v1/remotes/{}", kViewers, &get_remote},
      {"DELETE", "/v1/remotes/{}", kAdministrators, &delete_remote, Input::none, Trait::volumes},
      {"POST", "/v1/remotes/{}/update", kAdministrators, &update_remote, Input::body},
      {"POST", "/v1/remotes/{}/check", kOperators, &check_remote, Input::none, Trait::volumes},
  };
}

}  // namespace cairn::admin
