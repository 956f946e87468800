#include "gateway/s3/payload.h"

#include <algorithm>
#include <array>

#include "base/assert.h"
#include "base/base64.h"
#include "base/decimal.h"
#include "base/digest.h"
#include "base/hex.h"
#include "base/sha256.h"

namespace cairn::s3 {
namespace {

constexpr std::string_view kUnsigned = "UNSIGNED-PAYLOAD";
constexpr std::string_view kChecksumPrefix = "x-amz-checksum-";

// The values of x-amz-content-sha256 that aren't a hash.
struct Streaming {
  std::string_view value;
  bool is_signed;
  bool has_trailer;
};
constexpr std::array<Streaming, 3> kStreaming = {
    Streaming{"STREAMING-AWS4-HMAC-SHA256-PAYLOAD", true, false},
    Streaming{"STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER", true, true},
    Streaming{"STREAMING-UNSIGNED-PAYLOAD-TRAILER", false, true},
};

bool is_sha256_hex(std::string_view text) {
  std::array<std::byte, 32> raw;
  return from_hex(text, raw);
}

std::vector<std::string> announced_trailers(const http::Headers& headers) {
  std::vector<std::string> names;
  std::string_view list = headers.value("x-amz-trailer");
  while (!list.empty()) {
    std::string name = http::to_lower(http::trim(http::take_item(list)));
    if (!name.empty()) names.push_back(std::move(name));
  }
  return names;
}

}  // namespace

S3Result<std::unique_ptr<Payload>> Payload::of_call(Call& call, Wants wants) {
  std::unique_ptr<Payload> payload(new Payload(call.request, call.environment.md5_batch, wants));
  payload->sized_ = wants.source == nullptr;
  if (wants.source == nullptr) TRY(payload->choose_coding(call));
  TRY(payload->choose_checks(call.headers()));
  if (payload->size_ > payload->wants_.max_bytes) return Code::EntityTooLarge;
  return payload;
}

std::unique_ptr<Payload> Payload::of_source(http::Request& request, Md5Batch& md5_batch, http::ByteSource& source,
                                            std::optional<uint64_t> size, uint64_t max_bytes) {
  std::unique_ptr<Payload> payload(new Payload(request, md5_batch, {.max_bytes = max_bytes, .source = &source}));
  payload->sized_ = size.has_value();
  payload->size_ = size.value_or(0);
  payload->md5_digest_.emplace();
  return payload;
}

S3Result<void> Payload::choose_coding(const Call& call) {
  const http::Headers& headers = call.headers();
  const std::string& hash = call.authorization.payload_hash;
  const auto streaming = std::ranges::find(kStreaming, hash, &Streaming::value);
  const bool coded =
      streaming != kStreaming.end() || http::list_has_token(headers.value("content-encoding"), "aws-chunked");
  if (streaming == kStreaming.end() && hash.starts_with("STREAMING-")) {
    return S3Error(Code::NotImplemented, "x-amz-content-sha256: " + hash + " is not supported.");
  }
  const auto decoded = parse_decimal(headers.value("x-amz-decoded-content-length"));
  if (!coded) {
    // A body in HTTP chunks is as long as the decoded length says, if anything says it.
    const auto sent = request_.content_length();
    const auto length = sent ? sent : decoded;
    sized_ = length.has_value();
    size_ = length.value_or(0);
    // Somebody's aws-chunked body that doesn't call itself one: its framing would become content.
    if (headers.has("x-amz-trailer") || (sent && decoded && *sent != *decoded)) {
      return S3Error(
          Code::InvalidRequest,
          "x-amz-trailer or x-amz-decoded-content-length is present, but the body is not declared as aws-chunked.");
    }
    if (hash == kUnsigned) return {};
    if (!is_sha256_hex(hash))
      return S3Error(Code::InvalidArgument,
                     "x-amz-content-sha256 must be UNSIGNED-PAYLOAD, STREAMING-... or a valid sha256 value.");
    expected_sha256_ = hash;
    return {};
  }
  if (!decoded) {
    return S3Error(Code::MissingContentLength, "An aws-chunked body needs x-amz-decoded-content-length.");
  }
  size_ = *decoded;
  AwsChunkedDecoder::Options options{
      .signer = std::nullopt, .announced_trailers = announced_trailers(headers), .decoded_length = size_};
  if (streaming != kStreaming.end() && streaming->is_signed) {
    if (call.authorization.date.empty())
      return S3Error(Code::InvalidRequest, "Signed chunks need a request that is signed with Signature Version 4.");
    options.signer.emplace(call.signing_key, call.authorization);
  } else if (streaming == kStreaming.end() && hash != kUnsigned) {
    // A hash over the whole body can't be told from one over the content.
    return S3Error(Code::InvalidRequest, "An aws-chunked body needs x-amz-content-sha256 to say how it is signed.");
  }
  for (const std::string& name : options.announced_trailers) {
    if (!checksum_by_header(name)) {
      return S3Error(Code::InvalidRequest, "The value specified in the x-amz-trailer header is not supported");
    }
    if (!checksum_trailer_.empty()) return S3Error(Code::InvalidRequest, "Expecting a single x-amz-checksum- trailer");
    checksum_trailer_ = name;
  }
  chunked_ = std::make_unique<AwsChunkedSource>(request_.body(), std::move(options));
  return {};
}

S3Result<void> Payload::expect_checksum(std::string_view header, std::string_view value) {
  const auto kind = checksum_by_header(header);
  if (kind_ || !checksum_trailer_.empty()) {
    return S3Error(Code::InvalidRequest,
                   "Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.");
  }
  if (!is_checksum_value(*kind, value)) {
    return S3Error(Code::InvalidRequest, "Value for " + std::string(header) + " header is invalid.");
  }
  kind_ = kind;
  expected_checksum_ = value;
  return {};
}

S3Result<void> Payload::choose_checks(const http::Headers& headers) {
  for (const auto& field : headers) {
    if (!wants_.checksum_headers || !field.name.starts_with(kChecksumPrefix)) continue;
    if (field.name == "x-amz-checksum-algorithm" || field.name == "x-amz-checksum-type" ||
        field.name == "x-amz-checksum-mode") {
      continue;
    }
    if (!checksum_by_header(field.name)) {
      return S3Error(Code::InvalidRequest, "The header " + std::string(field.name) + " names no known checksum.");
    }
    TRY(expect_checksum(field.name, field.value));
  }
  if (!checksum_trailer_.empty()) kind_ = checksum_by_header(checksum_trailer_);
  if (const auto named = headers.get("x-amz-sdk-checksum-algorithm")) {
    const auto kind = checksum_by_name(*named);
    if (!kind) return S3Error(Code::InvalidRequest, "Checksum algorithm provided is unsupported.");
    if (kind_ && *kind != *kind_) {
      return S3Error(Code::InvalidRequest, "Value for x-amz-sdk-checksum-algorithm header is invalid.");
    }
    kind_ = kind;
  }
  if (wants_.checksum) {
    if (kind_ && *kind_ != *wants_.checksum) {
      return S3Error(Code::InvalidRequest, "Checksum Type mismatch occurred, expected checksum Type: " +
                                               std::string(checksum_info(*wants_.checksum).name) +
                                               ", actual checksum Type: " + std::string(checksum_info(*kind_).name));
    }
    kind_ = wants_.checksum;
  }
  if (const auto md5 = headers.get("content-md5")) {
    expected_md5_ = from_base64(*md5);
    if (!expected_md5_ || expected_md5_->size() != 16) return S3Error(Code::InvalidDigest);
  }
  if (wants_.needs_integrity && !has_integrity_check()) {
    return Code::MissingContentMD5;
  }
  if (wants_.etag || expected_md5_) md5_digest_.emplace();
  if (expected_sha256_) sha256_digest_.emplace(DigestKind::sha256);
  if (kind_) checksum_stream_.emplace(*kind_);
  return {};
}

http::ByteSource& Payload::source() {
  if (wants_.source != nullptr) return *wants_.source;
  return chunked_ ? static_cast<http::ByteSource&>(*chunked_) : request_.body();
}

S3Error Payload::from_source(const Error& error) const {
  if (chunked_ && chunked_->error()) return *chunked_->error();
  switch (error.code()) {
    case Errc::closed:
      return S3Error(Code::IncompleteBody);
    case Errc::timed_out:
      return S3Error(Code::RequestTimeout);
    case Errc::protocol_error:
    case Errc::too_large:
      return S3Error(Code::InvalidRequest, error.message());
    default:
      return to_s3_error(error);
  }
}

void Payload::update_checks(std::span<const std::byte> bytes) {
  if (sha256_digest_) sha256_digest_->update(bytes);
  if (checksum_stream_) checksum_stream_->update(bytes);
}

Task<S3Result<bool>> Payload::wait() {
  ASSERT(!finished_);
  // What follows the content, such as trailers, is read and checked here.
  const auto next = co_await source().peek(1);
  if (!next) co_return from_source(next.error());
  if (!next->empty() && left() == 0) co_return S3Error(Code::IncompleteBody, "The body is longer than announced.");
  co_return !next->empty();
}

Task<S3Result<size_t>> Payload::receive(std::span<std::byte> out) {
  const auto n = co_await source().receive(out.first(std::min<uint64_t>(out.size(), left())));
  if (!n) co_return from_source(n.error());
  received_ += *n;
  if (received_ > wants_.max_bytes) co_return Code::EntityTooLarge;
  co_return *n;
}

Task<void> Payload::hash(std::span<const std::byte> bytes) {
  update_checks(bytes);
  if (md5_digest_ && bytes.size() >= Md5Stream::kMinBatched) {
    co_await md5_digest_->update(md5_batch_, bytes);
  } else if (md5_digest_) {
    md5_digest_->update(bytes);
  }
}

Task<S3Result<std::string>> Payload::read_text(size_t limit) {
  if (size_ > limit) co_return Code::MaxMessageLengthExceeded;
  const auto text = co_await http::read_text(source(), limit);
  if (text.code() == Errc::too_large) co_return Code::MaxMessageLengthExceeded;
  if (!text) co_return from_source(text.error());
  received_ += text->size();
  update_checks(std::as_bytes(std::span(*text)));
  if (md5_digest_) md5_digest_->update(std::as_bytes(std::span(*text)));
  CO_TRY(finish());
  co_return *text;
}

Task<S3Result<std::string>> read_document(Call& call, size_t limit, Payload::Wants wants) {
  CO_TRY(const auto payload, Payload::of_call(call, wants));
  co_return co_await payload->read_text(limit);
}

S3Result<void> Payload::finish() {
  finished_ = true;
  if (!sized_) size_ = received_;
  if (received_ != size_) return Code::IncompleteBody;
  if (sha256_digest_ && !equal_secret(hex_of(sha256_digest_->finish()), *expected_sha256_)) {
    return Code::XAmzContentSHA256Mismatch;
  }
  if (md5_digest_) md5_ = md5_digest_->finish();
  if (expected_md5_ && md5_ != *expected_md5_) {
    return S3Error(Code::BadDigest, "The Content-MD5 you specified did not match what we received.");
  }
  if (!checksum_stream_) return {};
  const ChecksumInfo& info = checksum_info(*kind_);
  if (!checksum_trailer_.empty()) {
    const auto found = chunked_->trailers().find(checksum_trailer_);
    if (found == chunked_->trailers().end()) return Code::MalformedTrailerError;
    if (!is_checksum_value(*kind_, found->second)) {
      return S3Error(Code::InvalidRequest, "Value for " + checksum_trailer_ + " trailing header is invalid.");
    }
    expected_checksum_ = found->second;
  }
  checksum_ = object::Checksum{std::string(info.name), checksum_stream_->finish(), true};
  if (expected_checksum_ && *expected_checksum_ != checksum_->value) {
    return S3Error(Code::BadDigest,
                   "The " + std::string(info.name) + " you specified did not match the calculated checksum.");
  }
  return {};
}

}  // namespace cairn::s3
