#include "object/records/record_fields.h"

#include <utility>

namespace cairn::object {

void set_pairs(Pairs& out, const std::map<std::string, std::string>& map) {
  for (const auto& [name, value] : map) {
    proto::Pair& pair = *out.Add();
    pair.set_name(name);
    pair.set_value(value);
  }
}

std::map<std::string, std::string> get_pairs(const Pairs& in) {
  std::map<std::string, std::string> out;
  for (const proto::Pair& pair : in) out.emplace(pair.name(), pair.value());
  return out;
}

void set_header_setters(StoredSetters& out, const HeaderSetters& setters) {
  for (const auto& [header, setter] : setters) {
    proto::HeaderSetter& stored = *out.Add();
    stored.set_header(header);
    stored.set_user(setter.user);
    stored.set_user_id(control::id_bytes(setter.user_id));
    stored.set_epoch(setter.epoch);
    stored.set_access_key(setter.access_key);
    stored.set_restricted(setter.restricted);
    for (const std::string& group : setter.groups) stored.add_groups(group);
  }
}

Result<HeaderSetters> get_header_setters(const StoredSetters& in) {
  HeaderSetters out;
  for (const proto::HeaderSetter& stored : in) {
    HeaderSetter& setter = out[stored.header()];
    setter.user = stored.user();
    TRY(setter.user_id, control::parse_id(stored.user_id(), "setter of a header"));
    setter.epoch = stored.epoch();
    setter.access_key = stored.access_key();
    setter.restricted = stored.restricted();
    setter.groups.assign(stored.groups().begin(), stored.groups().end());
  }
  return out;
}

void set_acl(proto::Acl& out, const access::Acl& acl) {
  for (const access::Grant& grant : acl) {
    proto::Acl::Grant& stored = *out.add_grants();
    stored.set_grantee(std::to_underlying(grant.grantee));
    stored.set_user(grant.user);
    stored.set_incarnation(grant.incarnation);
    stored.set_permission(std::to_underlying(grant.permission));
  }
}

Result<access::Acl> get_acl(const proto::Acl& in) {
  access::Acl acl;
  for (const proto::Acl::Grant& stored : in.grants()) {
    access::Grant& grant = acl.emplace_back();
    TRY(grant.grantee, get_enum(stored.grantee(), access::Grant::Grantee::authenticated_users));
    TRY(grant.permission, get_enum(stored.permission(), access::Permission::full_control));
    grant.user = stored.user();
    grant.incarnation = stored.incarnation();
  }
  return acl;
}

void set_quota(proto::Quota& out, const Quota& quota) {
  if (quota.bytes) out.set_bytes(*quota.bytes);
  if (quota.objects) out.set_objects(*quota.objects);
}

Quota get_quota(const proto::Quota& in) {
  Quota quota;
  if (in.has_bytes()) quota.bytes = in.bytes();
  if (in.has_objects()) quota.objects = in.objects();
  return quota;
}

void set_checksum(proto::Checksum& out, const Checksum& checksum) {
  out.set_algorithm(checksum.algorithm);
  out.set_value(checksum.value);
  out.set_full_object(checksum.full_object);
}

Checksum get_checksum(const proto::Checksum& in) {
  return {.algorithm = in.algorithm(), .value = in.value(), .full_object = in.full_object()};
}

void set_encryption(proto::Encryption& out, const Encryption& encryption) {
  out.set_mode(std::to_underlying(encryption.mode));
  out.set_key_name(encryption.key_name);
  out.set_wrapped_key(encryption.wrapped_key);
  out.set_key_version(encryption.key_version);
  out.set_key_arn(encryption.key_arn);
}

Result<Encryption> get_encryption(const proto::Encryption& in) {
  TRY(const EncryptionMode mode, get_enum(in.mode(), EncryptionMode::customer));
  return Encryption{.mode = mode,
                    .key_name = in.key_name(),
                    .wrapped_key = in.wrapped_key(),
                    .key_arn = in.key_arn(),
                    .key_version = in.key_version()};
}

void set_attributes(proto::Attributes& out, const Attributes& attributes) {
  out.set_content_type(attributes.content_type);
  set_pairs(*out.mutable_headers(), attributes.headers);
  set_pairs(*out.mutable_user_metadata(), attributes.user_metadata);
  out.set_storage_class(attributes.storage_class);
  if (!is_extended(attributes)) return;
  out.set_owner(attributes.owner);
  out.set_owner_incarnation(attributes.owner_incarnation);
  if (attributes.acl) set_acl(*out.mutable_acl(), *attributes.acl);
  set_pairs(*out.mutable_tags(), attributes.tags);
  out.set_retention_mode(std::to_underlying(attributes.retention.mode));
  out.set_retain_until_unix_ns(attributes.retention.until_unix_ns);
  if (attributes.legal_hold) out.set_legal_hold(*attributes.legal_hold);
  out.set_delete_at_unix_s(attributes.delete_at_unix_s);
  if (attributes.link.kind == Link::Kind::none) return;
  proto::Link& link = *out.mutable_link();
  link.set_kind(std::to_underlying(attributes.link.kind));
  link.set_target(attributes.link.target);
  link.set_account(attributes.link.account);
  link.set_etag(attributes.link.etag);
  link.set_size(attributes.link.size);
  link.set_segments_etag(attributes.link.segments_etag);
}

Result<Attributes> get_attributes(const proto::Attributes& in) {
  Attributes out{.content_type = in.content_type(),
                 .headers = get_pairs(in.headers()),
                 .user_metadata = get_pairs(in.user_metadata()),
                 .owner = in.owner(),
                 .tags = get_pairs(in.tags()),
                 .delete_at_unix_s = in.delete_at_unix_s(),
                 .owner_incarnation = in.owner_incarnation(),
                 .storage_class = in.storage_class()};
  if (in.has_acl()) {
    TRY(out.acl, get_acl(in.acl()));
  }
  TRY(out.retention.mode, get_enum(in.retention_mode(), LockMode::compliance));
  out.retention.until_unix_ns = in.retain_until_unix_ns();
  if (in.has_legal_hold()) out.legal_hold = in.legal_hold();
  if (!in.has_link()) return out;
  const proto::Link& link = in.link();
  TRY(const Link::Kind kind, get_enum(link.kind(), Link::Kind::symlink));
  out.link = {kind, link.target(), link.account(), link.etag(), link.size(), link.segments_etag()};
  return out;
}

bool is_extended(const Attributes& attributes) {
  return !attributes.owner.empty() || attributes.acl || !attributes.tags.empty() ||
         attributes.retention.mode != LockMode::none || attributes.legal_hold || attributes.delete_at_unix_s != 0 ||
         attributes.link.kind != Link::Kind::none;
}

}  // namespace cairn::object
