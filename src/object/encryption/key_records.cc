#include "object/key_records.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/sha256.h"
#include "object/cipher.h"
#include "object/records/record_fields.h"
#include "system/url.h"

namespace cairn::object {
namespace {

bool has_only_alphanumerics_and(std::string_view text, std::string_view others) {
  return std::ranges::all_of(text, [others](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || others.contains(c);
  });
}

Result<void> check_transit_url(std::string_view url) {
  const Result<system::Url> parsed = system::Url::parse(url);
  if (!parsed || !parsed->rest.empty())
    return Error(Errc::invalid_argument, "the key server's URL must read https://HOST[:PORT], without a path");
  if (parsed->tls || parsed->is_loopback()) return {};
  return Error(Errc::invalid_argument, "master keys would cross the network unencrypted: use https://");
}

Result<void> check_transit_path(std::string_view what, std::string_view path, std::string_view others) {
  if (!path.empty() && !path.starts_with('/') && !path.contains("..") && has_only_alphanumerics_and(path, others))
    return {};
  return Error(Errc::invalid_argument,
               fmt::format("{} needs a name of letters, digits and characters of {}", what, others));
}

}  // namespace

uint64_t key_version_id(std::string_view key) {
  const Sha256 hash = hmac_sha256(std::as_bytes(std::span(key)), "version id");
  uint64_t id = 0;
  for (size_t i = 0; i < sizeof id; ++i) id = (id << 8) | std::to_integer<uint64_t>(hash[i]);
  return id | 1;
}

const KeyVersion* MasterKey::find(uint64_t id) const {
  const auto found = id == 0 ? versions.begin() : std::ranges::find(versions, id, &KeyVersion::id);
  return found == versions.end() ? nullptr : &*found;
}

std::string MasterKey::describe() const { return name.empty() ? "the key of SSE-S3" : "key '" + name + "'"; }

bool MasterKey::take_versions(const MasterKey& saved) {
  // A version that was made after the backup stays the last: the saved ones may be exposed, or need a lost server.
  const bool has_newer = versions.size() > 1 && saved.find(versions.back().id) == nullptr;
  bool changed = false;
  for (const KeyVersion& version : saved.versions) {
    const auto known = std::ranges::find(versions, version.id, &KeyVersion::id);
    if (known == versions.end()) {
      versions.insert(has_newer ? versions.end() - 1 : versions.end(), version);
      changed = true;
    } else if (known->unreadable && !version.is_wrapped()) {
      *known = version;
      changed = true;
    }
  }
  return changed;
}

std::string MasterKey::encode() const {
  proto::Secret message;
  message.set_name(name);
  message.set_created_unix_ns(created_unix_ns);
  if (!is_versioned()) {
    message.set_secret(versions.front().plain);
    return seal(RecordType::secret, message);
  }
  for (const KeyVersion& version : versions) {
    auto& out = *message.add_versions();
    out.set_id(version.id);
    out.set_plain(version.plain);
    out.set_ciphertext(version.ciphertext);
    out.set_unreadable(version.unreadable);
  }
  for (const uint64_t group : groups) message.add_groups(group);
  return seal(RecordType::secret, message, kIdentityVersion);
}

Result<MasterKey> MasterKey::decode(std::string_view bytes) {
  TRY(const auto in, unseal<proto::Secret>(RecordType::secret, "encryption key record", bytes, kIdentityVersion));
  MasterKey key{.name = in.name(), .created_unix_ns = in.created_unix_ns()};
  if (!in.secret().empty()) key.versions.push_back({.id = key_version_id(in.secret()), .plain = in.secret()});
  for (const auto& one : in.versions())
    key.versions.push_back({one.id(), one.plain(), one.ciphertext(), one.unreadable()});
  key.groups.assign(in.groups().begin(), in.groups().end());
  const auto is_valid = [](const KeyVersion& one) { return one.plain.size() == (one.is_wrapped() ? 0 : kKeyBytes); };
  if (key.versions.empty() || !std::ranges::all_of(key.versions, is_valid))
    return Error(Errc::corrupt, "an encryption key record is malformed");
  return key;
}

Result<void> TransitSettings::check() const {
  TRY(check_transit_url(url));
  TRY(check_transit_path("the transit key", transit_key, "-_."));
  TRY(check_transit_path("the transit mount", transit_mount, "-_./"));
  TRY(check_transit_path("the AppRole mount", approle_mount, "-_./"));
  if (!vault_namespace.empty()) TRY(check_transit_path("the namespace", vault_namespace, "-_./"));
  if (secret.empty() || !std::ranges::all_of(secret, [](char c) { return c > ' ' && c <= '~'; }))
    return Error(Errc::invalid_argument, "the token or secret id must be one word of visible ASCII characters");
  if (!ca_pem.empty() && (!url.starts_with("https://") || !ca_pem.contains("-----BEGIN CERTIFICATE-----")))
    return Error(Errc::invalid_argument, "the authority must be a certificate in PEM, and needs an https:// URL");
  return {};
}

bool TransitSettings::has_same_key(const TransitSettings& other) const {
  return url == other.url && vault_namespace == other.vault_namespace && transit_mount == other.transit_mount &&
         transit_key == other.transit_key;
}

std::string KeyServer::encode() const {
  proto::KeyServer message;
  for (const TransitSettings& transit : transits) {
    auto& out = *message.add_transits();
    out.set_url(transit.url);
    out.set_vault_namespace(transit.vault_namespace);
    out.set_transit_mount(transit.transit_mount);
    out.set_transit_key(transit.transit_key);
    out.set_approle_mount(transit.approle_mount);
    out.set_role_id(transit.role_id);
    out.set_secret(transit.secret);
    out.set_ca_pem(transit.ca_pem);
  }
  message.set_removing(removing);
  message.set_revision(revision);
  return seal(RecordType::key_server, message);
}

Result<KeyServer> KeyServer::decode(std::string_view bytes) {
  TRY(const auto in, unseal<proto::KeyServer>(RecordType::key_server, "key server record", bytes));
  KeyServer server{.removing = in.removing(), .revision = in.revision()};
  for (const auto& one : in.transits()) {
    server.transits.push_back({one.url(), one.vault_namespace(), one.transit_mount(), one.transit_key(),
                               one.approle_mount(), one.role_id(), one.secret(), one.ca_pem()});
  }
  if (server.transits.empty()) return Error(Errc::corrupt, "the key server record is malformed");
  return server;
}

}  // namespace cairn::object
