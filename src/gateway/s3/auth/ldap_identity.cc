#include "gateway/s3/auth/ldap_identity.h"

#include <string>
#include <utility>

#include "base/log.h"
#include "gateway/s3/auth/assume_role.h"
#include "gateway/s3/list_parameters.h"
#include "object/directory.h"

namespace cairn::s3 {

Answer assume_role_with_ldap(Call& call) {
  if (!call.environment.ldap_login) co_return S3Error(Code::NotImplemented, "This server has no LDAP logins.");
  CO_TRY(SessionGrant grant, read_session_terms(call, {"LDAPUsername", "LDAPPassword"}));
  const Result<std::string> outside_id = co_await call.environment.ldap_login(
      std::string(parameter(call.query, "LDAPUsername")), std::string(parameter(call.query, "LDAPPassword")),
      std::string(call.request.peer()));
  if (outside_id.code() == Errc::busy) co_return S3Error(Code::SlowDown, outside_id.error().message());
  if (!outside_id) {
    co_return S3Error(outside_id.code() == Errc::unavailable ? Code::IDPCommunicationError : Code::AccessDenied,
                      outside_id.error().message());
  }
  object::Directory& directory = call.store().directory();
  const auto user = co_await directory.find_outside_user(*outside_id, call.context());
  if (!user && user.code() != Errc::not_found) co_return to_s3_error(user.error());
  if (!user || !directory.is_active(**user)) co_return S3Error(Code::AccessDenied);
  LOG(info, "s3: an LDAP login at {} got the temporary key {} as user {}", call.request.peer(), grant.access_key,
      (*user)->name);
  co_return co_await send_provider_credentials(call, std::move(grant), **user, *(*user)->provider, 0, "");
}

}  // namespace cairn::s3
