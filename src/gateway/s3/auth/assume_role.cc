#include "gateway/s3/auth/assume_role.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/decimal.h"
#include "base/log.h"
#include "gateway/http/date.h"
#include "gateway/s3/auth/credentials.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/xml_writer.h"

namespace cairn::s3 {
namespace {

constexpr std::string_view kStsNamespace = "https://sts.amazonaws.com/doc/2011-06-15/";
// The token carries it in every request's head.
constexpr size_t kMaxSessionPolicyBytes = 2048;
constexpr int64_t kShortestSessionSeconds = 900;
constexpr int64_t kLongestSessionSeconds = 12 * 3600;
constexpr std::string_view kStsParameters[] = {"Action",          "Version",         "RoleArn",
                                               "RoleSessionName", "DurationSeconds", "Policy"};

// These only supply condition keys that no policy here can name, so they change nobody's rights.
bool is_session_label(std::string_view name) {
  const std::string_view list = name.substr(0, name.find(".member."));
  return name == "ExternalId" || name == "SourceIdentity" || list == "Tags" || list == "TransitiveTagKeys";
}

S3Result<SessionGrant> read_session_request(const Call& call) {
  if (parameter(call.query, "Action") != "AssumeRole") {
    return S3Error(Code::NotImplemented,
                   "Of the Security Token Service only AssumeRole is implemented by this server.");
  }
  for (const auto& [name, value] : call.query) {
    if (std::ranges::count(kStsParameters, name) > 0 || name.starts_with("X-Amz-")) continue;
    // SDKs send an empty list as its name alone.
    if (is_session_label(name) || ((name == "PolicyArns" || name == "ProvidedContexts") && value.empty())) continue;
    return S3Error(Code::NotImplemented,
                   "The parameter " + uri_encode(name, false) + " is not implemented by this server.");
  }
  const std::string_view duration = parameter(call.query, "DurationSeconds");
  const int64_t seconds = duration.empty() ? 3600 : parse_decimal<int64_t>(duration).value_or(0);
  if (seconds < kShortestSessionSeconds || seconds > kLongestSessionSeconds) {
    return S3Error(Code::InvalidArgument, "DurationSeconds must be from 900 to 43200.");
  }
  SessionGrant grant{.access_key = new_temporary_access_key(call.environment.loop.rng()),
                     .parent_key = call.authorization.access_key,
                     .user = call.user(),
                     .expires_unix_s = call.now_unix_ns() / 1'000'000'000 + seconds,
                     .policy = std::string(parameter(call.query, "Policy"))};
  // Clients insist on an ARN. One that names no role, as MinIO's users send it, stands for the caller.
  const std::string_view role = parameter(call.query, "RoleArn");
  if (const size_t at = role.find(":role/"); at != std::string_view::npos) grant.user = role.substr(at + 6);
  if (grant.policy.size() > kMaxSessionPolicyBytes)
    return S3Error(Code::MalformedPolicyDocument, "A session policy has at most 2,048 bytes.");
  if (!has_parameter(call.query, "Policy")) return grant;
  const auto policy = access::Policy::parse(grant.policy, access::Policy::Kind::identity);
  if (!policy) return S3Error(Code::MalformedPolicyDocument, policy.error().message());
  return grant;
}

std::string escaped_xml(std::string_view text) {
  std::string out;
  append_xml_text(out, text);
  return out;
}

}  // namespace

Answer assume_role(Call& call) {
  // Otherwise credentials could renew themselves for ever, and shed their policy.
  if (call.user().empty() || is_temporary_access_key(call.authorization.access_key)) {
    co_return S3Error(Code::AccessDenied, "AssumeRole must be signed with a stored access key.");
  }
  CO_TRY(SessionGrant grant, read_session_request(call));
  const access::Decision may =
      access::authorize(call.requester.principal(), access::Action::assume_role, {.account = grant.user}, call.facts);
  const S3Error denied(Code::AccessDenied, "There is no such role, or the caller may not assume it.");
  if (grant.user == call.user() ? may == access::Decision::denied_by_policy : may != access::Decision::allowed)
    co_return denied;
  const auto user = co_await call.store().directory().find_user(grant.user, call.context());
  if (!user) co_return user.code() == Errc::not_found ? denied : to_s3_error(user.error());
  grant.user_id = (*user)->id;
  const auto parent = co_await call.store().get_access_key(grant.parent_key, call.context());
  if (!parent)
    co_return parent.code() == Errc::not_found ? S3Error(Code::InvalidAccessKeyId) : to_s3_error(parent.error());
  const TemporaryCredentials credentials = issue_credentials(grant, parent->secret_key);
  const std::string session = escaped_xml(parameter(call.query, "RoleSessionName"));
  LOG(debug, "s3: access key {} got the temporary key {} as user {}", grant.parent_key, grant.access_key, grant.user);
  co_return co_await send_xml(
      call,
      fmt::format("<AssumeRoleResponse xmlns=\"{0}\"><AssumeRoleResult><Credentials><AccessKeyId>{1}</AccessKeyId>"
                  "<SecretAccessKey>{2}</SecretAccessKey><SessionToken>{3}</SessionToken><Expiration>{4}</Expiration>"
                  "</Credentials><AssumedRoleUser><Arn>arn:aws:sts:::assumed-role/{5}/{6}</Arn>"
                  "<AssumedRoleId>{5}:{6}</AssumedRoleId></AssumedRoleUser></AssumeRoleResult>"
                  "<ResponseMetadata><RequestId>{7}</RequestId></ResponseMetadata></AssumeRoleResponse>",
                  kStsNamespace, grant.access_key, credentials.secret, credentials.token,
                  http::format_iso8601_ms(grant.expires_unix_s * 1'000'000'000), grant.user, session, call.request_id));
}

std::string render_sts_error(const S3Error& error, std::string_view request_id) {
  return fmt::format(
      "<ErrorResponse xmlns=\"{}\"><Error><Type>{}</Type><Code>{}</Code><Message>{}</Message></Error>"
      "<RequestId>{}</RequestId></ErrorResponse>",
      kStsNamespace, error.status() < 500 ? "Sender" : "Receiver", error.name(), escaped_xml(error.message()),
      request_id);
}

}  // namespace cairn::s3
