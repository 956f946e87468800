// Requester: turns an S3 request into signed HTTP requests, with a checksum of the body, and retries them.
#pragma once

#include <expected>
#include <memory>
#include <optional>
#include <string>

#include "reactor/loop.h"
#include "remote/http/failure.h"
#include "remote/http/transport.h"
#include "remote/signature.h"

namespace cairn::remote {

// What a loop's clients have learned about a bucket.
struct ServerTraits {
  enum class Crc : uint8_t { unknown, verified, unsupported };

  std::string region = "us-east-1";  // unless the settings name one
  Crc crc = Crc::unknown;
  bool needs_virtual_host = false;  // the bucket is addressed as BUCKET.HOST
  bool lists_partially = false;     // MinIO, at the last check of its pools
};

struct S3Request {
  std::string method{};
  std::optional<std::string> key{};  // none: the bucket
  Query query{};
  Headers headers{};
  Body body{};
  bool allows_crc = false;
  bool returns_object = false;  // so a body that looks like an error is data
  bool retries = true;
  uint64_t max_response_bytes = 8 * kMiB;
  Duration stall_timeout = seconds(60);
};

class Requester {
 public:
  // All of it outlives the requester.
  struct Context {
    Loop& loop;
    const WallClock& wall_clock;
    ServerTraits& traits;
  };
  using Outcome = std::expected<HttpResponse, Failure>;

  // `settings` are valid.
  Requester(Context context, Settings settings, std::unique_ptr<Transport> transport);

  // Only a success is a response. Errors are those of S3Client, and don't name the request yet.
  Task<Outcome> perform(const S3Request& request, CancelToken cancel);
  // "remote 'NAME': PUT bucket/key"
  std::string describe(const S3Request& request) const;
  const std::string& prefix() const { return location_.prefix; }
  ServerTraits& traits() const { return context_.traits; }

 private:
  struct Checksums {
    bool md5 = true;
    bool crc = false;
  };

  Task<Outcome> perform_with_crc(const S3Request& request, CancelToken cancel);
  Task<Outcome> retry(const S3Request& request, Checksums checksums, CancelToken cancel);
  Task<Result<HttpRequest>> prepare(const S3Request& request, Checksums checksums);
  void sign(const S3Request& request, const std::string& region, HttpRequest& http) const;
  std::string path_of(const S3Request& request) const;

  Context context_;
  Settings settings_;
  Location location_;
  std::unique_ptr<Transport> transport_;
};

}  // namespace cairn::remote
