#include "gateway/s3/new_object.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "gateway/http/date.h"
#include "gateway/s3/config/acl_request.h"
#include "gateway/s3/config/documents.h"
#include "gateway/s3/encryption.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/names.h"
#include "gateway/s3/put_operations.h"
#include "gateway/s3/writer_pump.h"
#include "object/lifecycle.h"

namespace cairn::s3 {
namespace {

using access::Action;

// Empty: the bucket's owner. An object's owner can read it and change its ACL, which a user whose rights an
// administrator has spelt out in a policy must not gain by writing it.
std::string owner_of_new_object(const Call& call) {
  const access::Principal& principal = call.requester.principal();
  const access::Ownership ownership = call.config().ownership;
  const bool hands_over = ownership == access::Ownership::bucket_owner_enforced ||
                          (ownership == access::Ownership::bucket_owner_preferred &&
                           call.headers().value("x-amz-acl") == "bucket-owner-full-control");
  const bool owns = !hands_over && !principal.has_user_policy() && !principal.key_policy && !principal.restricted &&
                    principal.user != access::kAdministrator;
  return owns && principal.user != call.bucket_state->info.user ? principal.user : std::string();
}

S3Result<void> read_lock_headers(const Call& call, object::Attributes& attributes) {
  TRY(attributes.retention, retention_of_headers(call.headers()));
  if (const auto hold = call.headers().get("x-amz-object-lock-legal-hold")) {
    if (*hold != "ON" && *hold != "OFF")
      return S3Error(Code::InvalidArgument, "x-amz-object-lock-legal-hold must be ON or OFF.");
    attributes.legal_hold = *hold == "ON";
    TRY(authorize(call, Action::put_object_legal_hold));
  }
  const bool retained = attributes.retention.mode != object::LockMode::none;
  if ((retained || attributes.legal_hold) && !call.config().object_lock) return no_object_lock();
  if (!retained) return {};
  TRY(check_in_future(attributes.retention, call.now_unix_ns()));
  return authorize(call, Action::put_object_retention);
}

S3Result<void> check_not_blocked(const Call& call, object::EncryptionMode mode) {
  if (mode != object::EncryptionMode::customer || call.config().encryption_switches.blocks_customer_keys != true)
    return {};
  return S3Error(Code::AccessDenied, "The bucket's encryption rule blocks writes with a customer's key (SSE-C).");
}

S3Result<void> check_part_encryption(const object::EncryptionChoice& asked, const object::Encryption& upload) {
  if (asked.mode == object::EncryptionMode::none) return {};
  if (asked.mode != upload.mode)
    return S3Error(Code::InvalidArgument, "The upload was created with another kind of encryption.");
  if (asked.mode == object::EncryptionMode::customer) return unlock(upload, asked.key, nullptr);
  if (asked.key != upload.key_name)
    return S3Error(Code::InvalidArgument, "The upload was created with another encryption key.");
  return {};
}

// Some clients send an upload's ACL, tags and lock again with its parts or its completion, which can't change them.
S3Result<void> check_only_repeats(const http::Headers& headers, const object::ObjectStore::UploadOptions& upload) {
  const auto repeats = [&](const std::string& name, std::string_view value) {
    if (name == "x-amz-tagging") {
      const auto tags = parse_tagging_header(value);
      return tags && *tags == upload.attributes.tags;
    }
    if (name == "x-amz-object-lock-mode" || name == "x-amz-object-lock-retain-until-date") {
      const auto retention = retention_of_headers(headers);
      const object::Retention& stored = upload.attributes.retention;
      return retention && retention->mode == stored.mode && retention->until_unix_ns == stored.until_unix_ns;
    }
    return upload.policy_headers && upload.policy_headers->contains(name) && upload.policy_headers->at(name) == value;
  };
  http::Headers others;
  for (const auto& [name, value] : headers) {
    if (!repeats(std::string(name), value)) others.add(name, value);
  }
  return check_unsupported_headers(others, {.encryption = true, .source_key = true, .storage_class = true});
}

// The headers that made the upload, for the conditions of policies: a part doesn't repeat them.
http::Headers with_upload_encryption(const http::Headers& headers, const object::Encryption& upload) {
  http::Headers all = headers;
  if (all.has("x-amz-server-side-encryption") || all.has("x-amz-server-side-encryption-customer-algorithm")) return all;
  if (upload.mode == object::EncryptionMode::customer)
    all.add("x-amz-server-side-encryption-customer-algorithm", "AES256");
  if (upload.mode == object::EncryptionMode::managed) all.add("x-amz-server-side-encryption", "AES256");
  if (upload.mode != object::EncryptionMode::named_key) return all;
  all.add("x-amz-server-side-encryption", "aws:kms");
  all.add("x-amz-server-side-encryption-aws-kms-key-id", upload.key_arn.empty() ? upload.key_name : upload.key_arn);
  return all;
}

// The values of x-amz-acl that would have given the upload its ACL. Empty: no such header.
std::vector<std::string_view> canned_acls_of(const object::Attributes& upload, std::string_view bucket_owner) {
  if (!upload.acl) {
    if (upload.owner.empty()) return {"", "private", "bucket-owner-full-control"};
    return {"", "private"};
  }
  const auto has = [&](access::Grant::Grantee grantee, std::string_view user, access::Permission permission) {
    return std::ranges::count(*upload.acl, access::Grant{grantee, std::string(user), permission}) != 0;
  };
  using enum access::Grant::Grantee;
  if (has(all_users, "", access::Permission::write)) return {"public-read-write"};
  if (has(all_users, "", access::Permission::read)) return {"public-read"};
  if (has(authenticated_users, "", access::Permission::read)) return {"authenticated-read"};
  if (has(user, bucket_owner, access::Permission::full_control)) return {"", "bucket-owner-full-control"};
  return {""};
}

S3Result<void> authorize_with(Call& call, const http::Headers& headers) {
  call.policy_headers = &headers;
  S3Result<void> allowed = authorize(call, Action::put_object);
  call.policy_headers = nullptr;
  return allowed;
}

// As the request that created the upload.
S3Result<void> authorize_upload(Call& call, const object::ObjectStore::UploadOptions& upload) {
  call.body_tags = upload.attributes.tags;
  call.body_retention = upload.attributes.retention;
  if (upload.policy_headers) {
    http::Headers headers = call.headers();
    for (const auto& [name, value] : *upload.policy_headers) {
      if (!headers.has(name)) headers.add(name, value);
    }
    return authorize_with(call, headers);
  }
  // Of an earlier release's upload, and of a completed one, only their effect is known.
  S3Result<void> allowed = Code::AccessDenied;
  for (const std::string_view acl : canned_acls_of(upload.attributes, call.bucket_state->info.user)) {
    http::Headers headers = with_upload_encryption(call.headers(), upload.encryption);
    if (!acl.empty() && !headers.has("x-amz-acl")) headers.add("x-amz-acl", acl);
    if (upload.attributes.legal_hold == true) headers.add("x-amz-object-lock-legal-hold", "ON");
    allowed = authorize_with(call, headers);
    if (allowed) break;
  }
  return allowed;
}

}  // namespace

S3Result<std::string> read_storage_class(Call& call, std::string_view name) {
  if (name.empty() || name == "STANDARD" || name == "REDUCED_REDUNDANCY") return std::string();
  std::vector<std::string> classes = call.store().storage_classes();
  if (std::ranges::count(classes, name) != 0) return std::string(name);
  classes.insert(classes.begin(), "STANDARD");
  return S3Error(Code::InvalidStorageClass,
                 fmt::format("No pool has this storage class. There are: {}. The administrator adds one with: cairn "
                             "pool set POOL --storage-class NAME",
                             fmt::join(classes, ", ")));
}

Task<S3Result<object::EncryptionChoice>> read_new_object(Call& call, object::Attributes& attributes) {
  CO_TRY(attributes.storage_class, read_storage_class(call, call.headers().value("x-amz-storage-class")));
  CO_TRY(object::EncryptionChoice encryption, encryption_of(call.headers(), call.config().encryption.key));
  CO_TRY(check_not_blocked(call, encryption.mode));
  CO_TRY(read_lock_headers(call, attributes));
  CO_TRY(attributes.tags, call.body_tags ? S3Result<object::Tags>(*call.body_tags)
                                         : parse_tagging_header(call.headers().value("x-amz-tagging")));
  attributes.owner = owner_of_new_object(call);
  attributes.owner_incarnation = attributes.owner.empty() ? 0 : call.requester.principal().incarnation;
  const std::string& bucket_owner = call.bucket_state->info.user;
  CO_TRY(attributes.acl,
         co_await acl_of_headers(call, attributes.owner.empty() ? bucket_owner : attributes.owner, bucket_owner));
  if (attributes.acl) CO_TRY(check_new_acl(call.config(), *attributes.acl, bucket_owner));
  if (call.config().ownership == access::Ownership::bucket_owner_enforced) attributes.acl.reset();
  if (attributes.tags.empty() && !attributes.acl) co_return encryption;
  // An anonymous writer owns nothing, and may set what the bucket's ACL lets it overwrite anyway.
  const object::ObjectInfo future{
      .attributes = {.owner = attributes.owner, .owner_incarnation = attributes.owner_incarnation}};
  const auto check = [&](Action action) {
    const bool by_acl = call.user().empty() && !call.bucket_state->rules.policy;
    return by_acl ? S3Result<void>() : authorize(call, action, &future);
  };
  if (!attributes.tags.empty()) CO_TRY(check(Action::put_object_tagging));
  if (attributes.acl) CO_TRY(check(Action::put_object_acl));
  co_return encryption;
}

S3Result<void> check_locked_upload(const Call& call, const object::Attributes& attributes, const Payload& payload) {
  const bool locked = attributes.retention.mode != object::LockMode::none || attributes.legal_hold == true ||
                      call.config().default_retention.mode != object::LockMode::none;
  if (!locked || payload.has_integrity_check()) return {};
  return S3Error(Code::InvalidRequest, "An upload with object lock needs a Content-MD5 or an x-amz-checksum header.");
}

Task<S3Result<std::unique_ptr<object::Writer>>> open_writer(Call& call, object::EncryptionChoice encryption,
                                                            object::Writer::Contents contents) {
  const uint64_t size = contents.size.value_or(0);
  // A short body costs less than looking twice. Its commit checks the quotas anyway.
  if (size > mem::kClassBytes[2])
    CO_TRY(co_await call.store().check_quota(call.bucket, call.key, size, call.context()));
  CO_TRY(auto writer, co_await call.store().put(call.bucket, call.key, stream_context(call)));
  if (encryption.mode != object::EncryptionMode::none) {
    CO_TRY(co_await writer->encrypt(std::move(encryption)));
  }
  CO_TRY(co_await writer->expect(std::move(contents)));
  co_return writer;
}

Task<S3Result<std::unique_ptr<object::Writer>>> open_part_writer(Call& call, object::Encryption encryption,
                                                                 uint32_t number, uint64_t size) {
  CO_TRY(const auto key, customer_key_of(call.headers()));
  CO_TRY(unlock(encryption, key, nullptr));
  CO_TRY(auto writer,
         co_await call.store().put_part(call.bucket, call.key, std::string(parameter(call.query, "uploadId")), number,
                                        stream_context(call)));
  CO_TRY(co_await writer->check_quota(size));
  if (key) {
    CO_TRY(co_await writer->encrypt({object::EncryptionMode::customer, *key}));
  }
  CO_TRY(co_await writer->expect({.size = size}));
  co_return writer;
}

std::map<std::string, std::string> policy_headers_of(const http::Headers& headers) {
  constexpr std::string_view kNames[] = {"x-amz-acl",
                                         "x-amz-grant-full-control",
                                         "x-amz-grant-read",
                                         "x-amz-grant-read-acp",
                                         "x-amz-grant-write",
                                         "x-amz-grant-write-acp",
                                         "x-amz-object-lock-legal-hold",
                                         "x-amz-server-side-encryption",
                                         "x-amz-server-side-encryption-aws-kms-key-id",
                                         "x-amz-server-side-encryption-customer-algorithm",
                                         "x-amz-storage-class",
                                         "x-amz-website-redirect-location"};
  std::map<std::string, std::string> kept;
  for (const auto& [name, value] : headers) {
    if (std::ranges::count(kNames, name) == 0) continue;
    const auto [entry, is_first] = kept.emplace(name, value);
    if (!is_first) entry->second.append(",").append(value);
  }
  return kept;
}

Task<S3Result<object::ObjectStore::UploadOptions>> find_upload(Call& call) {
  CO_TRY(check_key(call.key));
  auto upload = co_await call.store().head_upload(call.bucket, call.key, std::string(parameter(call.query, "uploadId")),
                                                  call.context());
  S3Result<void> allowed = authorize_upload(call, upload.value_or(object::ObjectStore::UploadOptions()));
  if (!allowed && !upload) {
    // A completion may be repeated. What its upload was created with now shows only in the object.
    const auto made = co_await call.store().head(call.bucket, call.key, call.context());
    if (made && authorize_upload(call, {.attributes = made->attributes, .encryption = made->encryption})) allowed = {};
  }
  CO_TRY(allowed);
  if (!upload) co_return to_s3_error(upload.error());
  CO_TRY(check_only_repeats(call.headers(), *upload));
  CO_TRY(const auto asked, encryption_of(call.headers(), upload->encryption.key_name));
  CO_TRY(check_part_encryption(asked, upload->encryption));
  CO_TRY(check_not_blocked(call, upload->encryption.mode));
  // Some clients repeat it.
  if (const std::string_view name = call.headers().value("x-amz-storage-class");
      name != upload->attributes.storage_class) {
    CO_TRY(const std::string other, read_storage_class(call, name));
    if (!other.empty())
      co_return S3Error(Code::InvalidStorageClass, "The upload was created with another storage class.");
  }
  co_return *std::move(upload);
}

bool bypasses_governance(const Call& call, std::string_view key) {
  return http::equals_ignoring_case(call.headers().value("x-amz-bypass-governance-retention"), "true") &&
         call.requester.may(Action::bypass_governance_retention, *call.bucket_state, key);
}

object::Encryption encryption_to_expect(const Call& call, const object::EncryptionChoice& asked) {
  const object::EncryptionChoice& chosen =
      asked.mode != object::EncryptionMode::none ? asked : call.config().encryption;
  return {.mode = chosen.mode,
          .key_name = chosen.mode == object::EncryptionMode::named_key ? chosen.key : "",
          .key_arn = chosen.key_arn};
}

Answer ExpectedObject::reserve_version(Call& call) {
  if (call.config().versioning != object::Versioning::enabled) co_return S3Result<void>();
  CO_TRY(version.id, co_await call.store().reserve_version(call.bucket, call.key, call.context()));
  co_return S3Result<void>();
}

void ExpectedObject::announce(Call& call) {
  version.promised = true;
  info.version = version.id;
  info.modified_unix_ns = call.now_unix_ns();
  describe_encryption(call, info.encryption);
  describe_new_version(call, info);
}

S3Result<void> ExpectedObject::confirm(Call& call, const object::ObjectInfo& made) const {
  if (!call.response.started()) {
    describe_encryption(call, made.encryption);
    describe_new_version(call, made);
  } else if (info.version != object::kNullVersion && info.version != made.version) {
    // Another request has completed the same upload. A repeat is told its version.
    return S3Error(Code::SlowDown, "The object has another version id than this response names. Repeat the request.");
  }
  return {};
}

void describe_new_version(Call& call, const object::ObjectInfo& info) {
  if (info.version != object::kNullVersion)
    call.response.set_header("x-amz-version-id", object::format_version(info.version));
  describe_expiration(call, info);
}

void describe_expiration(Call& call, const object::ObjectInfo& info) {
  const auto expiration = object::expiration_of(call.config(), info);
  if (!expiration) return;
  call.response.set_header("x-amz-expiration",
                           fmt::format(R"(expiry-date="{}", rule-id="{}")", http::format_http_date(expiration->unix_s),
                                       uri_encode(expiration->rule->id, false)));
}

}  // namespace cairn::s3
