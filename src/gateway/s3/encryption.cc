#include "gateway/s3/encryption.h"

#include "base/base64.h"
#include "base/digest.h"
#include "gateway/http/scheme.h"
#include "object/cipher.h"
#include "reactor/address.h"

namespace cairn::s3 {
namespace {

using Mode = object::EncryptionMode;

constexpr std::string_view kSse = "x-amz-server-side-encryption";
constexpr std::string_view kSseKeyId = "x-amz-server-side-encryption-aws-kms-key-id";
constexpr std::string_view kSseKeyMd5 = "x-amz-server-side-encryption-customer-key-md5";
constexpr size_t kMaxKeyIdBytes = 2048;

}  // namespace

std::string key_name_of(std::string_view id) {
  return std::string(id.starts_with("arn:") ? id.substr(id.find_last_of(":/") + 1) : id);
}

S3Result<object::EncryptionChoice> named_key_of(std::string_view id) {
  if (id.size() > kMaxKeyIdBytes) return S3Error(Code::InvalidArgument, "The id of a key has at most 2,048 bytes.");
  if (!can_be_header(kSseKeyId, id)) return S3Error(Code::InvalidArgument, "The id of a key has control characters.");
  return object::EncryptionChoice{Mode::named_key, key_name_of(id), std::string(id.starts_with("arn:") ? id : "")};
}

S3Result<std::optional<std::string>> customer_key_of(const http::Headers& headers, bool of_source) {
  const std::string_view stem =
      of_source ? "x-amz-copy-source-server-side-encryption-customer-" : "x-amz-server-side-encryption-customer-";
  std::optional<std::string_view> algorithm;
  std::optional<std::string_view> encoded;
  std::optional<std::string_view> md5;
  for (const auto& [name, value] : headers) {
    if (!name.starts_with(stem)) continue;
    const std::string_view what = name.substr(stem.size());
    (what == "algorithm" ? algorithm : what == "key" ? encoded : md5) = value;
  }
  if (!algorithm && !encoded && !md5) return std::optional<std::string>();
  if (algorithm != "AES256") return S3Error(Code::InvalidArgument, "The algorithm of a customer's key must be AES256.");
  std::optional<std::string> key = from_base64(encoded.value_or(""));
  if (!key || key->size() != object::kKeyBytes)
    return S3Error(Code::InvalidArgument, "A customer's key must be 32 bytes, in base64.");
  Digest digest(DigestKind::md5);
  digest.update(std::as_bytes(std::span(*key)));
  if (from_base64(md5.value_or("")) != digest.finish())
    return S3Error(Code::InvalidArgument, "The MD5 of the customer's key is missing or does not match.");
  return key;
}

S3Result<object::EncryptionChoice> encryption_of(const http::Headers& headers, std::string_view usual_key) {
  TRY(std::optional<std::string> key, customer_key_of(headers));
  const std::string_view algorithm = headers.value(kSse);
  std::string_view key_id = headers.value(kSseKeyId);
  if (algorithm == "aws:kms" && key_id.empty()) key_id = usual_key.empty() ? "default" : usual_key;
  if (key && !algorithm.empty())
    return S3Error(Code::InvalidArgument, "A customer's key can't be combined with x-amz-server-side-encryption.");
  if (!algorithm.empty() && algorithm != "AES256" && algorithm != "aws:kms") {
    return S3Error(Code::InvalidArgument, "x-amz-server-side-encryption must be AES256 or aws:kms.");
  }
  if ((algorithm == "aws:kms") == key_name_of(key_id).empty()) {
    return S3Error(Code::InvalidArgument,
                   "The encryption aws:kms needs x-amz-server-side-encryption-aws-kms-key-id, and no other takes it.");
  }
  if (key) return object::EncryptionChoice{Mode::customer, *std::move(key)};
  if (algorithm.empty()) return object::EncryptionChoice{};
  if (algorithm == "AES256") return object::EncryptionChoice{Mode::managed};
  return named_key_of(key_id);
}

S3Result<std::optional<std::string>> key_for_reading(const http::Headers& headers) {
  if (headers.has(kSse) || headers.has(kSseKeyId)) {
    return S3Error(Code::InvalidArgument, "x-amz-server-side-encryption is for requests that write an object.");
  }
  return customer_key_of(headers);
}

S3Result<void> check_customer_key_transport(const Call& call) {
  const http::Request& request = call.request;
  const bool has_key = call.headers().has("x-amz-server-side-encryption-customer-key") ||
                       call.headers().has("x-amz-copy-source-server-side-encryption-customer-key");
  if (!has_key || http::client_uses_tls(request)) return {};
  // The client of a proxy on this machine may be anywhere.
  const bool is_forwarded = request.headers().has("x-forwarded-proto") || request.headers().has("x-forwarded-for");
  if (!is_forwarded && Address::parse(request.peer()).value_or(Address()).is_loopback()) return {};
  return S3Error(Code::InvalidRequest,
                 "A customer's key must be sent over HTTPS. A proxy that terminates TLS must set "
                 "X-Forwarded-Proto: https.");
}

S3Result<void> unlock(const object::Encryption& encryption, const std::optional<std::string>& key,
                      object::Reader* reader) {
  if (encryption.mode != Mode::customer) {
    if (key) return S3Error(Code::InvalidArgument, "The object is not encrypted with a customer's key.");
    return {};
  }
  const std::string given = key.value_or("");
  TRY(object::unwrap_key(given, encryption.wrapped_key));
  if (reader != nullptr) TRY(reader->unlock(given));
  return {};
}

void describe_encryption(Call& call, const object::Encryption& encryption) {
  if (encryption.mode == Mode::none) return;
  if (encryption.mode == Mode::customer) {
    call.response.set_header("x-amz-server-side-encryption-customer-algorithm", "AES256");
    if (const auto md5 = call.headers().get(kSseKeyMd5)) call.response.set_header(kSseKeyMd5, *md5);
    return;
  }
  call.response.set_header(kSse, encryption.mode == Mode::managed ? "AES256" : "aws:kms");
  if (encryption.mode == Mode::named_key)
    call.response.set_header(kSseKeyId, encryption.key_arn.empty() ? encryption.key_name : encryption.key_arn);
}

}  // namespace cairn::s3
