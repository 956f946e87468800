#include "gateway/s3/auth/assume_role.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/decimal.h"
#include "base/log.h"
#include "gateway/http/date.h"
#include "gateway/s3/auth/credentials.h"
#include "gateway/s3/auth/ldap_identity.h"
#include "gateway/s3/auth/web_identity.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/xml_writer.h"

namespace cairn::s3 {
namespace {

constexpr std::string_view kStsNamespace = "https://sts.amazonaws.com/doc/2011-06-15/";
// The token carries it in every request's head.
constexpr size_t kMaxSessionPolicyBytes = 2048;
constexpr int64_t kShortestSessionSeconds = 900;
constexpr std::string_view kStsParameters[] = {"Action", "Version", "DurationSeconds", "Policy"};

// These only supply condition keys that no policy here can name, so they change nobody's rights.
bool is_session_label(std::string_view name) {
  const std::string_view list = name.substr(0, name.find(".member."));
  return name == "ExternalId" || name == "SourceIdentity" || list == "Tags" || list == "TransitiveTagKeys";
}

S3Result<SessionGrant> read_session_request(const Call& call) {
  if (parameter(call.query, "Action") != "AssumeRole")
    return S3Error(Code::NotImplemented,
                   "This action of the Security Token Service is not implemented by this server.");
  TRY(SessionGrant grant, read_session_terms(call, {"RoleArn", "RoleSessionName"}));
  grant.parent_key = call.authorization.access_key;
  grant.user = call.user();
  // Clients insist on an ARN. One that names no role, as MinIO's users send it, stands for the caller.
  const std::string_view role = parameter(call.query, "RoleArn");
  if (const size_t at = role.find(":role/"); at != std::string_view::npos) grant.user = role.substr(at + 6);
  return grant;
}

std::string render_credentials(const Call& call, const SessionGrant& grant, std::string_view key,
                               std::string_view more) {
  const TemporaryCredentials credentials = issue_credentials(grant, key);
  return fmt::format(
      "<{8}Response xmlns=\"{0}\"><{8}Result><Credentials><AccessKeyId>{1}</AccessKeyId>"
      "<SecretAccessKey>{2}</SecretAccessKey><SessionToken>{3}</SessionToken><Expiration>{4}</Expiration>"
      "</Credentials><AssumedRoleUser><Arn>arn:aws:sts:::assumed-role/{5}/{6}</Arn>"
      "<AssumedRoleId>{5}:{6}</AssumedRoleId></AssumedRoleUser>{9}</{8}Result>"
      "<ResponseMetadata><RequestId>{7}</RequestId></ResponseMetadata></{8}Response>",
      kStsNamespace, grant.access_key, credentials.secret, credentials.token,
      http::format_iso8601_ms(grant.expires_unix_s * 1'000'000'000), grant.user,
      xml_text(parameter(call.query, "RoleSessionName")), call.request_id, parameter(call.query, "Action"), more);
}

}  // namespace

S3Result<SessionGrant> read_session_terms(const Call& call, std::initializer_list<std::string_view> own) {
  for (const auto& [name, value] : call.query) {
    if (std::ranges::count(kStsParameters, name) > 0 || std::ranges::count(own, name) > 0 || name.starts_with("X-Amz-"))
      continue;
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
                     .expires_unix_s = call.now_unix_ns() / 1'000'000'000 + seconds,
                     .policy = std::string(parameter(call.query, "Policy"))};
  if (grant.policy.size() > kMaxSessionPolicyBytes)
    return S3Error(Code::MalformedPolicyDocument, "A session policy has at most 2,048 bytes.");
  if (!has_parameter(call.query, "Policy")) return grant;
  const auto policy = access::Policy::parse(grant.policy, access::Policy::Kind::identity);
  if (!policy) return S3Error(Code::MalformedPolicyDocument, policy.error().message());
  return grant;
}

Answer assume_role(Call& call) {
  if (parameter(call.query, "Action") == "AssumeRoleWithLDAPIdentity") co_return co_await assume_role_with_ldap(call);
  if (parameter(call.query, "Action") == "AssumeRoleWithWebIdentity")
    co_return co_await assume_role_with_web_identity(call);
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
  CO_TRY(grant.epoch, co_await session_epoch(call, call.user(), grant.user));
  const auto parent = co_await call.store().get_access_key(grant.parent_key, call.context());
  if (!parent)
    co_return parent.code() == Errc::not_found ? S3Error(Code::InvalidAccessKeyId) : to_s3_error(parent.error());
  LOG(info, "s3: access key {} of user {} at {} got the temporary key {} as user {}", grant.parent_key, call.user(),
      call.request.peer(), grant.access_key, grant.user);
  co_return co_await send_xml(call, render_credentials(call, grant, parent->secret_key, ""));
}

Answer send_provider_credentials(Call& call, SessionGrant grant, const object::User& user,
                                 const identity::Provider& provider, identity::Id trust, std::string more) {
  grant.parent_key = fmt::format("{}{}", kProviderMark, trust);
  grant.user = user.name;
  grant.user_id = user.id;
  CO_TRY(grant.epoch, co_await session_epoch(call, user.name, user.name));
  co_return co_await send_xml(call, render_credentials(call, grant, provider.signing_key, more));
}

std::string render_sts_error(const S3Error& error, std::string_view request_id) {
  return fmt::format(
      "<ErrorResponse xmlns=\"{}\"><Error><Type>{}</Type><Code>{}</Code><Message>{}</Message></Error>"
      "<RequestId>{}</RequestId></ErrorResponse>",
      kStsNamespace, error.status() < 500 ? "Sender" : "Receiver", error.name(), xml_text(error.message()), request_id);
}

}  // namespace cairn::s3
