// Handler: the Swift gateway of one reactor, in front of the S3 gateway on the same port.
//
// A request is Swift's if its path is /info or below /v1 or /auth, it has one of Swift's tokens, or its host is below
// one of Swift's domains; unless it is signed for S3 or names a bucket by its host.
#pragma once

#include <array>
#include <string>

#include "base/metrics.h"
#include "gateway/objects/access_log.h"
#include "gateway/s3/handler.h"
#include "gateway/swift/auth/keystone.h"
#include "gateway/swift/call.h"

namespace cairn::swift {

class Handler final : public http::Handler {
 public:
  struct Context {
    Loop& loop;
    const WallClock& wall_clock;
    object::ObjectStore& store;
    Registry& registry;
    s3::Handler& s3;
    object::HttpCaller* caller = nullptr;  // for Keystone
    objects::AccessLog* access_log = nullptr;
  };
  // What `context` refers to outlives the handler.
  Handler(const Context& context, Settings settings);

  Task<void> handle(http::Request& request, http::ResponseWriter& response) override;
  Task<void> refuse(int status, std::string_view reason, http::ResponseWriter& response) override {
    return s3_.refuse(status, reason, response);
  }
  const Keystone& keystone() const { return keystone_; }

 private:
  Task<void> handle_swift(http::Request& request, http::ResponseWriter& response);
  Answer serve(Call& call);
  Answer authenticate(Call& call);

  Settings settings_;
  Environment environment_;
  s3::Handler& s3_;
  objects::AccessLog* access_log_;
  Keystone keystone_;
  Counter& requests_;
  Counter& errors_;
};

}  // namespace cairn::swift
