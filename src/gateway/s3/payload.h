// Payload: the content of a PUT or POST with all that proves it whole, whichever way the client sends it:
//
//   plain            Content-Length                    x-amz-content-sha256: HEX or UNSIGNED-PAYLOAD
//                    or Transfer-Encoding: chunked
//   aws-chunked      x-amz-decoded-content-length      STREAMING-..., signed per chunk or not, with trailers or not
//
// Content-MD5, x-amz-checksum-* (header or trailer) and the payload's hash are checked at its end. Until finish() has
// succeeded nothing is proven, so nothing may be committed.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/digest.h"
#include "gateway/s3/aws_chunked_source.h"
#include "gateway/s3/call.h"
#include "gateway/s3/checksum.h"
#include "gateway/s3/md5/md5_stream.h"

namespace cairn::s3 {

class Payload {
 public:
  struct Wants {
    bool etag = true;                        // compute the MD5
    std::optional<ChecksumKind> checksum{};  // compute this one, even if the client doesn't send it
    uint64_t max_bytes = UINT64_MAX;
    bool needs_integrity = false;  // Content-MD5 or a checksum is required
    bool checksum_headers = true;  // x-amz-checksum-* speak of this content
    // The content is this and not the request's body, and its length is unknown: the file of a form.
    http::ByteSource* source = nullptr;
  };
  // From the headers. MissingContentLength, EntityTooLarge, InvalidRequest, InvalidDigest, ... are found here, before
  // the client has sent the body.
  static S3Result<std::unique_ptr<Payload>> of_call(Call& call, Wants wants);

  // For another protocol: no header is looked at. `size`: none if it is unknown.
  static std::unique_ptr<Payload> of_source(http::Request& request, Md5Batch& md5_batch, http::ByteSource& source,
                                            std::optional<uint64_t> size, uint64_t max_bytes);

  // Before the end, 0 if the request doesn't announce it.
  uint64_t size() const { return size_; }
  // Whether the client has sent a Content-MD5 or a checksum to hold the content against.
  bool has_integrity_check() const { return expected_md5_ || expected_checksum_ || !checksum_trailer_.empty(); }

  http::Request& request() { return request_; }
  // How many bytes may still come.
  uint64_t left() const { return sized_ ? size_ - received_ : UINT64_MAX; }
  // Waits for the client. False: the content has ended.
  Task<S3Result<bool>> wait();
  // After wait(): at least one of the bytes that have arrived.
  Task<S3Result<size_t>> receive(std::span<std::byte> out);
  // For all received bytes, in order. May run beside wait().
  Task<void> hash(std::span<const std::byte> bytes);
  // At the end of the content: checks everything.
  S3Result<void> finish();
  // For documents: checked and whole.
  Task<S3Result<std::string>> read_text(size_t limit);

  // After the end.
  const std::string& md5() const { return md5_; }  // raw
  const std::optional<object::Checksum>& checksum() const { return checksum_; }

 private:
  Payload(http::Request& request, Md5Batch& md5_batch, Wants wants)
      : request_(request), md5_batch_(md5_batch), wants_(wants) {}
  S3Result<void> choose_coding(const Call& call);
  S3Result<void> choose_checks(const http::Headers& headers);
  S3Result<void> expect_checksum(std::string_view header, std::string_view value);
  http::ByteSource& source();
  void update_checks(std::span<const std::byte> bytes);  // all but the MD5
  S3Error from_source(const Error& error) const;

  http::Request& request_;
  Md5Batch& md5_batch_;
  Wants wants_;
  bool sized_ = true;
  uint64_t size_ = 0;
  uint64_t received_ = 0;
  bool finished_ = false;
  std::unique_ptr<AwsChunkedSource> chunked_;
  std::optional<std::string> expected_sha256_;  // hexadecimal
  std::optional<std::string> expected_md5_;     // raw
  std::optional<ChecksumKind> kind_;
  std::optional<std::string> expected_checksum_;
  std::string checksum_trailer_;  // the header that the trailer will bring

  std::optional<Md5Stream> md5_digest_;
  std::optional<Digest> sha256_digest_;
  std::optional<ChecksumStream> checksum_stream_;
  std::string md5_;
  std::optional<object::Checksum> checksum_;
};

// The whole of a small body, proven; MaxMessageLengthExceeded when it is longer than `limit`.
Task<S3Result<std::string>> read_document(Call& call, size_t limit, Payload::Wants wants);

}  // namespace cairn::s3
