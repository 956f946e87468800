// ObjectBrowser: the console's way to objects. It signs requests with the session's key and hands them to the S3
// gateway, so policies, quotas, locks and the access log apply as to any client.
//
// It never returns an object's content. Downloads are presigned URLs of the S3 port, which is another origin.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "admin/console/sessions.h"
#include "admin/message.h"
#include "gateway/http/handler.h"
#include "object/object_store.h"

namespace cairn::admin {

class ObjectBrowser {
 public:
  // All outlive it.
  struct Context {
    const Clock& clock;
    const WallClock& wall_clock;
    object::ObjectStore& store;
    http::Handler& s3;
    std::string region;
  };
  explicit ObjectBrowser(Context context) : context_(std::move(context)) {}

  // Errors: unauthenticated, permission_denied (the user is disabled).
  Task<Result<Login>> log_in(std::string access_key, std::string secret_key);
  // Gives a login with a token a key of its user, or of admin if it has that role.
  // Errors: condition_failed, if there is none.
  Task<Result<void>> choose_key(Login* login);

  // The query has `bucket` and `key` beside S3's parameters, since a browser would remove ".." from a path.
  // `source-version` makes a PUT copy that version of the same object.
  // After an error nothing has been sent.
  Task<Result<void>> forward(const Login* login, http::Request* request, http::ResponseWriter* response);
  // {"path", "valid_seconds"}: the path and query of a presigned URL, and how long it works.
  Result<nlohmann::json> presign(const Login& login, int64_t expiry_unix_ns, const Request& request) const;
  // Of the login's access key. INT64_MAX: never, or unknown.
  Task<int64_t> key_expiry_unix_ns(const Login* login);

 private:
  object::CallContext call_context() const { return {.deadline = context_.clock.now() + seconds(15)}; }

  Context context_;
};

}  // namespace cairn::admin
