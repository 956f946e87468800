#include "gateway/s3/post_operations.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/base64.h"
#include "base/hex.h"
#include "gateway/http/form_data.h"
#include "gateway/http/scheme.h"
#include "gateway/s3/attributes.h"
#include "gateway/s3/auth/credentials.h"
#include "gateway/s3/auth/form_policy.h"
#include "gateway/s3/auth/sigv2.h"
#include "gateway/s3/conditions.h"
#include "gateway/s3/config/documents.h"
#include "gateway/s3/encryption.h"
#include "gateway/s3/names.h"
#include "gateway/s3/new_object.h"
#include "gateway/s3/put_operations.h"
#include "gateway/s3/xml_response.h"
#include "gateway/s3/xml_writer.h"

namespace cairn::s3 {
namespace {

std::string_view form_field(const FormFields& fields, const char* name) {
  const auto found = fields.find(name);
  return found == fields.end() ? std::string_view() : found->second;
}

S3Error form_error(const Error& error) {
  if (error.code() == Errc::too_large)
    return S3Error(Code::MaxMessageLengthExceeded, "The form's fields before the file are too large.");
  return error.code() == Errc::protocol_error ? S3Error(Code::MalformedPOSTRequest, error.message())
                                              : S3Error(Code::IncompleteBody);
}

// Leaves the form at its file. S3 takes no notice of what follows that, which is usually the submit button.
Task<S3Result<FormFields>> read_form_fields(http::FormData& form) {
  FormFields fields;
  for (size_t left = kMaxFormFieldBytes;;) {
    const auto part = co_await form.next_part();
    if (!part) co_return form_error(part.error());
    if (!*part) co_return S3Error(Code::InvalidArgument, "The form has no field named file.");
    std::string name = http::to_lower((*part)->name);
    if (name == "file") {
      if (form_field(fields, "key").empty())
        co_return S3Error(Code::InvalidArgument, "The form has no field named key before its file.");
      std::string filename = (*part)->filename.value_or("");
      filename.erase(0, filename.find_last_of("/\\") + 1);
      constexpr std::string_view kVariable = "${filename}";
      std::string& key = fields["key"];
      for (size_t at = key.find(kVariable); at != std::string::npos && key.size() <= kMaxKeyBytes;
           at = key.find(kVariable, at + filename.size())) {
        key.replace(at, kVariable.size(), filename);
      }
      co_return fields;
    }
    auto value = co_await http::read_text(form, left);
    if (!value) co_return form_error(value.error());
    left -= value->size();
    if (!fields.emplace(name, *std::move(value)).second)
      co_return S3Error(Code::InvalidArgument, "The form has the field '" + name + "' twice.");
  }
}

Answer authenticate_form(Call& call, const FormFields& fields) {
  Authorization claim;
  claim.version_2 = !fields.contains("x-amz-credential");
  claim.payload_hash = "UNSIGNED-PAYLOAD";
  claim.access_key = form_field(fields, "awsaccesskeyid");
  claim.signature = form_field(fields, claim.version_2 ? "signature" : "x-amz-signature");
  if (claim.version_2 && claim.access_key.empty() && claim.signature.empty()) co_return S3Result<void>();
  if (!claim.version_2 && (form_field(fields, "x-amz-algorithm") != "AWS4-HMAC-SHA256" ||
                           !parse_credential(form_field(fields, "x-amz-credential"), claim))) {
    co_return S3Error(Code::InvalidArgument, "The form's x-amz-algorithm or x-amz-credential is malformed.");
  }
  const std::string_view policy = form_field(fields, "policy");
  if (claim.access_key.empty() || claim.signature.empty() || policy.empty()) {
    co_return S3Error(Code::InvalidArgument, "A signed form needs an access key, a policy and a signature.");
  }
  CO_TRY(Credentials credentials,
         co_await find_credentials(call, claim.access_key, form_field(fields, "x-amz-security-token")));
  const std::string expected = claim.version_2 ? sign_version_2(credentials.secret, policy)
                                               : to_hex(hmac_sha256(signing_key(credentials.secret, claim), policy));
  if (!equal_secret(expected, claim.signature)) co_return Code::SignatureDoesNotMatch;
  call.authorization = std::move(claim);
  co_return co_await sign_in(call, std::move(credentials));
}

S3Result<SizeLimits> check_form(const Call& call, FormFields& fields) {
  if (fields.emplace("bucket", call.bucket).first->second != call.bucket) {
    return S3Error(Code::AccessDenied, "The form's field 'bucket' names another bucket.");
  }
  if (!fields.contains("policy")) return SizeLimits{};
  std::string encoded = fields["policy"];
  std::erase_if(encoded, [](char c) { return c == '\r' || c == '\n'; });
  const std::optional<std::string> policy = from_base64(encoded);
  if (!policy) return S3Error(Code::InvalidPolicyDocument, "The form's policy is not in base64.");
  return check_form_policy(*policy, fields, call.now_unix_ns());
}

S3Result<http::Headers> headers_of_form(const FormFields& fields) {
  http::Headers headers;
  for (const auto& [name, value] : fields) {
    if (name == "key" || name == "policy" || name == "tagging" || name.starts_with("x-ignore-")) continue;
    if (!can_be_header(name, value))
      return S3Error(Code::InvalidArgument, "The form's field '" + name + "' has characters that no header may have.");
    headers.add(name == "acl" ? "x-amz-acl" : std::string_view(name), http::trim(value));
  }
  return headers;
}

Answer answer_form(Call& call, const FormFields& fields, const object::ObjectInfo& info) {
  const std::string etag = "\"" + info.etag + "\"";
  const std::string_view redirect =
      form_field(fields, fields.contains("success_action_redirect") ? "success_action_redirect" : "redirect");
  if (redirect.starts_with("http://") || redirect.starts_with("https://")) {
    call.response.set_header(
        "Location", fmt::format("{}{}bucket={}&key={}&etag={}", redirect, redirect.contains('?') ? '&' : '?',
                                uri_encode(call.bucket, false), uri_encode(call.key, false), uri_encode(etag, false)));
    co_return co_await send_nothing(call, 303);
  }
  const std::string_view path = call.request.path();
  const std::string location = fmt::format("{}{}{}{}", http::origin_of(call.request), path,
                                           path.ends_with('/') ? "" : "/", uri_encode(call.key, true));
  call.response.set_header("Location", location);
  const std::string_view status = form_field(fields, "success_action_status");
  if (status != "201") co_return co_await send_nothing(call, status == "200" ? 200 : 204);
  XmlWriter xml("PostResponse", XmlWriter::Namespace::none);
  xml.element("Location", location);
  xml.element("Bucket", call.bucket);
  xml.element("Key", call.key);
  xml.element("ETag", etag);
  co_return co_await send_xml(call, std::move(xml).finish(), 201);
}

Answer store_form(Call& call, http::FormData& form, const FormFields& fields, SizeLimits limits) {
  if (fields.contains("tagging")) {
    CO_TRY(call.body_tags, parse_tagging(form_field(fields, "tagging"), kMaxObjectTags));
  }
  CO_TRY(check_customer_key_transport(call));
  CO_TRY(authorize(call, access::Action::put_object));
  CO_TRY(check_unsupported_headers(call.headers(), kNewObjectTakes));
  object::Writer::Commit commit{.event = object::EventKind::post};
  CO_TRY(commit.conditions, write_conditions(call.headers()));
  CO_TRY(commit.attributes, attributes_of(call.headers()));
  CO_TRY(const auto encryption, co_await read_new_object(call, commit.attributes));
  CO_TRY(const auto payload,
         Payload::of_call(call, {.max_bytes = std::min(limits.max, kMaxPutBytes), .source = &form}));
  CO_TRY(const auto writer, co_await open_writer(call, encryption, {.storage_class = commit.attributes.storage_class}));
  CO_TRY(const auto info, co_await store_payload(call, *payload, *writer, std::move(commit), limits.min));
  describe_new_version(call, info);
  co_return co_await answer_form(call, fields, info);
}

}  // namespace

Answer post_object(Call& call) {
  const auto boundary = http::FormData::boundary_of(call.request.headers().value("content-type"));
  if (!boundary)
    co_return S3Error(Code::MalformedPOSTRequest, "A POST to a bucket must be a form of the type multipart/form-data.");
  // A signature in the head doesn't cover the form, which names the key.
  if (!call.user().empty())
    co_return S3Error(Code::InvalidArgument, "A form is signed by its fields, and not by a header or the query.");
  http::FormData form(call.request.body(), *boundary, call.request.pool());
  CO_TRY(FormFields fields, co_await read_form_fields(form));
  call.key = fields["key"];
  CO_TRY(check_key(call.key));
  CO_TRY(const http::Headers headers, headers_of_form(fields));
  call.form_fields = &headers;
  S3Result<void> done = co_await authenticate_form(call, fields);
  if (done) {
    const S3Result<SizeLimits> limits = check_form(call, fields);
    done = limits ? co_await store_form(call, form, fields, *limits) : S3Result<void>(limits.error());
  }
  call.form_fields = nullptr;
  co_return done;
}

}  // namespace cairn::s3
