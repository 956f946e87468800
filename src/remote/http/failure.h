// What a server's error response means: our error with its cause and cure, and whether a retry may help.
#pragma once

#include <string>

#include "remote/http/transport.h"

namespace cairn::remote {

struct Failure {
  Error error;
  bool is_transient = false;
  int status = 0;        // 0: there was no response
  std::string code{};    // S3's
  std::string region{};  // the bucket's, if the server refused the request's region
};

Failure classify_failure(const HttpResponse& response);

}  // namespace cairn::remote
