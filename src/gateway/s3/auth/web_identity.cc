#include "gateway/s3/auth/web_identity.h"

#include <fmt/format.h>

#include <string>
#include <utility>

#include "base/log.h"
#include "base/reason.h"
#include "gateway/s3/auth/assume_role.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/xml_writer.h"
#include "oidc/federation.h"
#include "oidc/issuer.h"

namespace cairn::s3 {
namespace {

S3Error web_identity_error(const Error& error) {
  if (error.reason() == Reason::token_expired) return S3Error(Code::ExpiredTokenException);
  if (error.reason() == Reason::issuer_unreachable) return {Code::IDPCommunicationError, error.message()};
  if (error.code() == Errc::unauthenticated) return {Code::InvalidIdentityToken, error.message()};
  if (error.code() == Errc::permission_denied) return {Code::AccessDenied, error.message()};
  return to_s3_error(error);
}

// As in AssumeRole, an ARN that names no role stands for the caller.
Task<Result<oidc::Admission>> admit_web_identity(Call& call, const oidc::Token& token) {
  constexpr std::string_view kRole = ":role/";
  oidc::Federation& federation = *call.environment.federation;
  const std::string_view arn = parameter(call.query, "RoleArn");
  const size_t at = arn.find(kRole);
  if (at == std::string_view::npos) return federation.admit_person(token, call.context());
  return federation.admit_to_role(token, std::string(arn.substr(at + kRole.size())), call.context());
}

std::string web_identity_xml(const oidc::Token& token, std::string_view audience) {
  return fmt::format(
      "<SubjectFromWebIdentityToken>{}</SubjectFromWebIdentityToken><Provider>{}</Provider>"
      "<Audience>{}</Audience>",
      xml_text(token.subject), xml_text(token.issuer), xml_text(audience));
}

}  // namespace

Answer assume_role_with_web_identity(Call& call) {
  if (call.environment.federation == nullptr) co_return Code::NotImplemented;
  call.operation = "AssumeRoleWithWebIdentity";
  CO_TRY(SessionGrant grant, read_session_terms(call, {"RoleArn", "RoleSessionName", "WebIdentityToken"}));
  const auto token = oidc::Token::parse(parameter(call.query, "WebIdentityToken"));
  if (!token) co_return web_identity_error(token.error());
  const auto admitted = co_await admit_web_identity(call, *token);
  if (!admitted) co_return web_identity_error(admitted.error());
  LOG(info, "s3: subject '{}' of provider {} at {} got the temporary key {} as user {}", token->subject,
      admitted->provider->name, call.request.peer(), grant.access_key, admitted->user->name);
  co_return co_await send_provider_credentials(call, std::move(grant), *admitted->user, *admitted->provider,
                                               admitted->trust, web_identity_xml(*token, admitted->audience));
}

}  // namespace cairn::s3
