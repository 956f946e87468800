// RequestFacts: the condition keys that every HTTP request has.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "access/condition.h"
#include "base/time.h"
#include "gateway/http/request.h"

namespace cairn::objects {

// "192.0.2.1" of "192.0.2.1:50123", "::1" of "[::1]:50123".
std::string_view address_of_peer(std::string_view peer);

class RequestFacts : public access::Facts {
 public:
  RequestFacts(const http::Request& request, const WallClock& clock) : request_(request), clock_(clock) {}
  std::vector<std::string> values(std::string_view key) const override;

 private:
  const http::Request& request_;
  const WallClock& clock_;
};

}  // namespace cairn::objects
