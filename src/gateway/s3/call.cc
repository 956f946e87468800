#include "gateway/s3/call.h"

#include <fmt/format.h>

#include "base/reason.h"
#include "gateway/http/headers.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/names.h"

namespace cairn::s3 {

std::optional<std::string_view> bucket_of_host(std::string_view host, const std::vector<std::string>& domains) {
  host = host.substr(0, host.rfind(':'));
  for (const std::string& domain : domains) {
    if (host.size() > domain.size() + 1 &&
        http::equals_ignoring_case(host.substr(host.size() - domain.size()), domain) &&
        host[host.size() - domain.size() - 1] == '.') {
      return host.substr(0, host.size() - domain.size() - 1);
    }
  }
  return std::nullopt;
}

S3Result<void> address_of(Call& call) {
  auto path = uri_decode(call.request.path(), false);
  auto query = parse_query(call.request.query());
  if (!path || !query) return S3Error(Code::InvalidURI, "The URI contains a malformed percent-encoding.");
  call.query = *std::move(query);
  std::string_view rest = *path;
  if (rest.starts_with('/')) rest.remove_prefix(1);
  if (const auto bucket = bucket_of_host(call.request.host(), call.environment.settings.domains)) {
    call.bucket = http::to_lower(*bucket);
    call.key = rest;
    return {};
  }
  const size_t slash = rest.find('/');
  call.bucket = rest.substr(0, slash);
  call.key = slash == std::string_view::npos ? std::string_view() : rest.substr(slash + 1);
  // "//bucket/key", of an endpoint configured with a slash too many, is no request to the service.
  if (call.bucket.empty() && slash != std::string_view::npos) {
    return S3Error(Code::InvalidURI, "The path names no bucket: it begins with two slashes.");
  }
  return {};
}

S3Result<void> check_bucket_owner(const Call& call, const object::Bucket& bucket, std::string_view header) {
  const auto expected = call.headers().get(header);
  if (expected && *expected != bucket.info.user) return Code::AccessDenied;
  return {};
}

S3Result<void> authorize(const Call& call, access::Action action, const object::ObjectInfo* object) {
  const access::Decision decision = call.requester.decide(action, *call.bucket_state, call.key, object);
  if (decision == access::Decision::allowed) return {};
  const std::string who = call.user().empty() ? "An anonymous request" : "The user " + call.user();
  return S3Error(Code::AccessDenied,
                 fmt::format("{} may not do {} here: {}.", who, access::action_info(action).name,
                             decision == access::Decision::denied_by_policy ? "a policy denies it"
                                                                            : "no policy or ACL allows it"));
}

S3Result<object::ObjectName> object_name_of(const Call& call) {
  TRY(check_key(call.key));
  TRY(const auto version, parse_version_id(parameter(call.query, "versionId")));
  return object::ObjectName(call.key, version);
}

S3Error lookup_error(Call& call, const Error& error) {
  if (const auto marker = object::delete_marker_of(error)) {
    call.response.set_header("x-amz-delete-marker", "true");
    set_version_header(call, *marker);
    if (parameter(call.query, "versionId").empty()) return S3Error(Code::NoSuchKey);
    call.response.set_header("Allow", "DELETE");
    return S3Error(Code::MethodNotAllowed, "The version is a delete marker.");
  }
  if (error.reason() == Reason::no_key) call.response.set_header("x-amz-delete-marker", "false");
  // Only a link that is broken is reported like this by a read.
  if (error.code() == Errc::condition_failed) return S3Error(Code::OperationAborted, error.message());
  return to_s3_error(error);
}

void set_version_header(Call& call, object::VersionId version) {
  if (call.config().versioning != object::Versioning::off)
    call.response.set_header("x-amz-version-id", object::format_version(version));
}

Answer send_xml(Call& call, std::string body, int status) {
  call.response.set_status(status);
  call.response.set_header("Content-Type", "application/xml");
  (void)co_await call.response.send(std::move(body));
  co_return S3Result<void>();
}

Answer send_nothing(Call& call, int status) {
  call.response.set_status(status);
  if (status == 204) {
    (void)co_await call.response.send_no_body();
  } else {
    (void)co_await call.response.send(std::string());
  }
  co_return S3Result<void>();
}

}  // namespace cairn::s3
