#include "gateway/swift/call.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/reason.h"
#include "base/utf8.h"
#include "gateway/http/date.h"
#include "gateway/s3/call.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/swift/limits.h"

namespace cairn::swift {

std::string Failure::status_line() const { return fmt::format("{} {}", status, http::reason_phrase(status)); }

std::vector<std::string> CallFacts::values(std::string_view key) const {
  if (key == "s3:prefix") {
    if (!call_.object.empty()) return {call_.object};
    const std::string_view name = call_.has_parameter("path") ? "path" : "prefix";
    // To MinIO, a listing without a prefix does not have an empty one.
    if (!call_.has_parameter(name) && call_.bucket && call_.bucket->config.from_minio) return {};
    return {std::string(call_.parameter(name))};
  }
  if (key == "s3:delimiter" && call_.has_parameter("delimiter")) return {std::string(call_.parameter("delimiter"))};
  if (key == "s3:versionid" && call_.has_parameter("version-id")) return {std::string(call_.parameter("version-id"))};
  return RequestFacts::values(key);
}

std::string_view Call::parameter(std::string_view name) const { return s3::parameter(query, name); }
bool Call::has_parameter(std::string_view name) const { return s3::has_parameter(query, name); }

Failure Call::denied() const { return {requester.principal().is_anonymous() || link_expires_s ? 401 : 403}; }

Failure Call::failure(const Error& error) const {
  return error.reason() == Reason::access_denied ? denied() : failure_of(error);
}

Failure failure_of(const Error& error) {
  if (error.code() == Errc::not_found && error.reason() != Reason::no_encryption_key) return {404};
  if (error.code() == Errc::unauthenticated) return {401};
  if (error.code() == Errc::already_exists) return {412};
  if (error.code() == Errc::condition_failed) return {409, error.message()};
  if (error.code() == Errc::too_large) return {413, error.message()};
  return failure_of(s3::to_s3_error(error));
}

Failure failure_of(const s3::S3Error& error) {
  const bool too_much = error.code() == s3::Code::QuotaExceeded || error.code() == s3::Code::EntityTooLarge;
  return {too_much                                   ? 413
          : error.code() == s3::Code::RequestTimeout ? 408
                                                     : error.status(),
          std::string(error.message())};
}

std::optional<std::string> user_of_account(std::string_view account) {
  if (!account.starts_with(kAccountPrefix)) return std::nullopt;
  return std::string(account.substr(kAccountPrefix.size()));
}

std::string object_url_path(std::string_view account, std::string_view container, std::string_view key) {
  return s3::uri_encode(fmt::format("/v1/{}{}/{}/{}", kAccountPrefix, account, container, key), true);
}

std::optional<std::string> path_of_host(std::string_view host, const std::vector<std::string>& domains) {
  const std::optional<std::string_view> names = s3::bucket_of_host(host, domains);
  if (!names) return std::nullopt;
  const size_t dot = names->rfind('.');
  // Host names ignore case, and can't have an underscore.
  const std::string_view account = names->substr(dot + 1);
  const std::string prefix = http::to_lower(account.substr(0, kAccountPrefix.size()));
  if (prefix != "auth_" && prefix != "auth-") return std::nullopt;
  std::string path = fmt::format("/v1/{}{}", kAccountPrefix, account.substr(kAccountPrefix.size()));
  if (dot != std::string_view::npos) path.append("/").append(names->substr(0, dot));
  return path;
}

Outcome<void> address_of(Call& call) {
  // Swift's clients leave a "%" that begins no escape as it is.
  const std::string_view raw = call.request.path();
  std::string path = path_of_host(call.request.host(), call.environment.settings.domains).value_or("");
  for (size_t at = 0; at < raw.size(); ++at) {
    const auto escaped = raw[at] == '%' ? s3::uri_decode(raw.substr(at, 3), false) : std::nullopt;
    path += escaped ? escaped->front() : raw[at];
    if (escaped) at += 2;
  }
  if (!is_utf8(path) || path.contains('\0')) return Failure{412, "Invalid UTF8 or contains NULL"};
  auto query = s3::parse_query(call.request.query());
  if (!query) return Failure{400, "The query has a malformed percent-encoding."};
  call.query = *std::move(query);
  call.path = path;
  std::string_view rest = call.path;
  const auto take = [&rest] {
    rest.remove_prefix(std::min<size_t>(rest.size(), 1));
    const std::string_view part = rest.substr(0, rest.find('/'));
    rest.remove_prefix(part.size());
    return std::string(part);
  };
  take();
  const std::string account = take();
  call.container = take();
  call.object = rest.substr(std::min<size_t>(rest.size(), 1));
  if (account.empty() || (call.container.empty() && !call.object.empty())) return Failure{412, "Bad URL"};
  call.account = user_of_account(account).value_or("");
  const auto too_long = [](const auto& field) { return field.name.size() + field.value.size() + 4 > kMaxHeaderBytes; };
  if (std::ranges::any_of(call.headers(), too_long)) return Failure{400, "Header Line Too Long"};
  return {};
}

Task<Outcome<object::BucketPtr>> find_container(Call& call, std::string account, std::string container,
                                                access::Action action) {
  const Result<object::UserPtr> owner = co_await call.requester.load_account(account);
  if (!owner && owner.code() != Errc::not_found) co_return call.failure(owner.error());
  Result<object::BucketPtr> bucket = co_await call.requester.find_container(account, container);
  if (bucket) co_return *std::move(bucket);
  if (bucket.code() == Errc::not_found && !call.requester.may_in_account(action, account, container))
    co_return call.denied();
  co_return call.failure(bucket.error());
}

Outcome<void> authorize(const Call& call, access::Action action) {
  if (call.bucket) return call.requester.may(action, *call.bucket, call.object) ? Outcome<void>() : call.denied();
  return call.requester.may_in_account(action, call.account, call.container, call.object) ? Failure{404}
                                                                                          : call.denied();
}

Outcome<object::ObjectName> object_name_of(const Call& call, std::string key) {
  const std::string_view id = call.parameter("version-id");
  const std::optional<object::VersionId> version = object::parse_version(id);
  if (!id.empty() && !version) return Failure{400, "Invalid version parameter"};
  return object::ObjectName(std::move(key), version);
}

bool is_true(std::string_view text) {
  const std::string word = http::to_lower(text);
  return word == "true" || word == "1" || word == "yes" || word == "on" || word == "t" || word == "y";
}

std::string format_timestamp(int64_t unix_ns) {
  return fmt::format("{:010}.{:05}", unix_ns / 1'000'000'000, unix_ns % 1'000'000'000 / 10'000);
}

int64_t last_modified_s(int64_t unix_ns) { return (unix_ns / 10'000 + 99'999) / 100'000; }

std::string format_listing_time(int64_t unix_ns) {
  return fmt::format("{}{:05}0", http::format_iso8601_ms(unix_ns).substr(0, 20), unix_ns % 1'000'000'000 / 10'000);
}

Answer send(Call& call, int status, std::string body, std::string_view type) {
  call.response.set_status(status);
  if (!type.empty()) call.response.set_header("Content-Type", type);
  // Swift's clients expect a Content-Length also with 204.
  (void)co_await call.response.send(std::move(body));
  co_return Outcome<void>();
}

}  // namespace cairn::swift
