// Handler: the S3 gateway of one reactor. Each request becomes a Call: addressed, routed, authenticated, carried out;
// what goes wrong on the way is answered with S3's error document.
//
//   s3::Handler s3({.loop = reactor, .wall_clock = clock, .store = store, .registry = registry}, settings);
//   http::Server server({...}, {.metrics_label = "listener=\"s3\""}, s3);
#pragma once

#include <string>
#include <vector>

#include "base/metrics.h"
#include "base/rng.h"
#include "gateway/http/handler.h"
#include "gateway/objects/access_log.h"
#include "gateway/objects/bucket_traffic.h"
#include "gateway/s3/authenticator.h"
#include "gateway/s3/call.h"
#include "gateway/s3/operation.h"

namespace cairn::s3 {

class Handler final : public http::Handler {
 public:
  struct Context {
    Loop& loop;
    const WallClock& wall_clock;
    object::ObjectStore& store;
    Registry& registry;
    objects::AccessLog* access_log = nullptr;
    oidc::Federation* federation = nullptr;
  };
  // What `context` refers to outlives the handler.
  Handler(const Context& context, Settings settings);

  Task<void> handle(http::Request& request, http::ResponseWriter& response) override;
  Task<void> refuse(int status, std::string_view reason, http::ResponseWriter& response) override;
  // Whether the request is signed for S3, or names a bucket by its host.
  bool is_addressed(const http::Request& request) const;
  // Before the first request.
  void use_ldap(const LdapLogin& login) { environment_.ldap_login = login; }
  // Swift's requests count here, too.
  objects::BucketTraffic& traffic() { return traffic_; }

 private:
  // Addressed, authenticated, routed, with its bucket.
  Task<S3Result<const Operation*>> admit(Call& call);
  Answer serve(Call& call);
  std::string new_request_id();

  Settings settings_;
  Environment environment_;
  SeededRng request_ids_;  // They are no secret, and the loop's generator costs a system call.
  Authenticator authenticator_;
  objects::AccessLog* access_log_;
  objects::BucketTraffic traffic_;
  std::vector<Counter*> requests_;  // in the order of all_operations()
  std::vector<Counter*> errors_;
  Counter& refused_;  // no operation was chosen
};

}  // namespace cairn::s3
