// Authenticator: proves that a call is signed with the secret of a known access key, or finds it anonymous.
#pragma once

#include <string>
#include <unordered_map>

#include "gateway/s3/call.h"

namespace cairn::s3 {

// One per reactor.
class Authenticator {
 public:
  // Sets authorization, signing_key and the principal of the call. Errors: what sigv4.h and auth/credentials.h list.
  // The body isn't touched: its hash or its chunks' signatures are held against what was signed when it is read.
  // `sts_body`: of a request to STS, which signs the body without naming its hash.
  Answer authenticate(Call& call, const std::string* sts_body = nullptr);

 private:
  // Keys for a day and region cost four HMACs; by "secret/date/region".
  static constexpr size_t kMaxKeys = 1024;
  const Sha256& key_for(const std::string& secret, const Authorization& authorization);

  std::unordered_map<std::string, Sha256> keys_;
};

}  // namespace cairn::s3
