// Call: one S3 request on its way through the gateway: who asks, for what, and where the answer goes. Operations take a
// Call& and either answer or return an error, which the handler turns into XML.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "gateway/http/request.h"
#include "gateway/http/response.h"
#include "gateway/objects/request_facts.h"
#include "gateway/objects/requester.h"
#include "gateway/s3/error.h"
#include "gateway/s3/md5/md5_stream.h"
#include "gateway/s3/query_headers.h"
#include "gateway/s3/sigv4.h"
#include "gateway/s3/uri.h"
#include "object/object_store.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::oidc {
class Federation;
}

namespace cairn::s3 {

struct Settings {
  std::string region = "us-east-1";
  // Buckets may be named by the host: bucket.DOMAIN.
  std::vector<std::string> domains{};
  // What a proxy in front of us is called: accepted in place of Host in signatures.
  std::vector<std::string> public_hosts{};
  std::string host_id = "cairn";  // <HostId> of errors
  // Clients and proxies give up on a silent connection after a minute or so: what takes longer than this answers 200
  // and blanks at once, and the outcome later.
  Duration patience = seconds(5);
  Duration request_time = seconds(3600);  // deadline of a whole request
};

// Returns the user's outside id. Errors: as ldap::Service::log_in(), and busy after too many failures of this peer.
using LdapLogin = std::function<Task<Result<std::string>>(std::string name, std::string password, std::string peer)>;

// What every call on a reactor shares.
struct Environment {
  Loop& loop;
  const WallClock& wall_clock;
  object::ObjectStore& store;
  const Settings& settings;
  oidc::Federation* federation = nullptr;
  Md5Batch md5_batch{loop};
  LdapLogin ldap_login{};
};

struct Call;

// What a policy's conditions can ask about an S3 request.
class CallFacts final : public objects::RequestFacts {
 public:
  CallFacts(const Call& call, const http::Request& request, const WallClock& clock)
      : RequestFacts(request, clock), call_(call) {}
  std::vector<std::string> values(std::string_view key) const override;

 private:
  const Call& call_;
};

struct Call {
  Environment& environment;
  http::Request& request;
  http::ResponseWriter& response;

  std::string request_id;
  std::string host_id;
  // Set by address_of().
  std::string bucket{};  // decoded; empty: the service
  std::string key{};     // decoded; empty: the bucket
  QueryParameters query{};
  // Set by the authenticator; empty for an anonymous request.
  Authorization authorization{};
  std::string parent_key{};  // of temporary credentials that an access key asked for
  Sha256 signing_key{};
  QueryHeaders query_headers{};  // once the signature is verified
  Time deadline = Time::never();
  Trace trace{};
  const http::Headers* form_fields = nullptr;  // of a POST upload, in place of the request's headers
  // What a body or an upload asks for, once it has been read, for the conditions of policies.
  std::optional<object::Tags> body_tags{};
  const http::Headers* policy_headers = nullptr;  // in place of headers()
  std::optional<object::Retention> body_retention{};
  std::optional<uint64_t> other_version{};  // of a copy's source, or of an item to delete
  object::BucketPtr bucket_state{};         // of every operation on an existing bucket
  std::string_view operation{};             // for the access log
  CallFacts facts{*this, request, environment.wall_clock};
  objects::Requester requester{environment.store, request.pool(), facts};

  object::ObjectStore& store() { return environment.store; }
  const http::Headers& headers() const {
    if (form_fields != nullptr) return *form_fields;
    return query_headers.merged() != nullptr ? *query_headers.merged() : request.headers();
  }
  const std::string& user() const { return requester.principal().user; }
  const object::BucketConfig& config() const { return bucket_state->config; }
  int64_t now_unix_ns() const { return environment.wall_clock.unix_ns(); }
  object::CallContext context() const {
    object::CallContext context = requester.context(bucket_state.get());
    context.deadline = deadline;
    context.trace = trace;
    return context;
  }
  std::string resource() const { return key.empty() ? "/" + bucket : "/" + bucket + "/" + key; }
};

// An operation's own errors are answers. A client that is gone is no error: there is nobody to tell.
using Answer = Task<S3Result<void>>;

// "bucket" of "bucket.domain[:port]", or none when the host is no name below a domain of ours.
std::optional<std::string_view> bucket_of_host(std::string_view host, const std::vector<std::string>& domains);
// Fills bucket, key and query from the request's target and host. Errors: InvalidURI.
S3Result<void> address_of(Call& call);

// A client that says in this header whose bucket it means isn't given somebody else's: AccessDenied.
S3Result<void> check_bucket_owner(const Call& call, const object::Bucket& bucket, std::string_view header);

// AccessDenied unless the requester may do this to the call's bucket and key.
S3Result<void> authorize(const Call& call, access::Action action, const object::ObjectInfo* object = nullptr);

// The call's key, with the version that its query names.
S3Result<object::ObjectName> object_name_of(const Call& call);
// As to_s3_error(), and sets the headers that tell of a delete marker.
S3Error lookup_error(Call& call, const Error& error);
// x-amz-version-id, if the bucket has versions.
void set_version_header(Call& call, object::VersionId version);

Answer send_xml(Call& call, std::string body, int status = 200);
Answer send_nothing(Call& call, int status = 204);

}  // namespace cairn::s3
