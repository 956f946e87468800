#include "gateway/nvmf/tls_key.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/base64.h"
#include "base/big_endian.h"
#include "base/endian.h"
#include "base/sha256.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

constexpr size_t kMaxContext = 255;  // of what is derived

// HKDF-Extract without salt and HKDF-Expand-Label (RFC 5869; RFC 8446, 7.1), for as many bytes as a digest has.
Secret::Bytes derive(TlsKey::Rule rule, SecretHash hash, std::span<const std::byte> key, std::string_view label,
                     std::string_view context) {
  ASSERT(context.size() <= kMaxContext);
  const size_t size = digest_bytes(hash);
  Secret::Bytes info;
  if (rule == TlsKey::Rule::standard) {
    append(info, Be16(static_cast<uint16_t>(size)));
    info.push_back(static_cast<std::byte>(label.size()));
    append_text(info, label);
    info.push_back(static_cast<std::byte>(context.size()));
  } else {
    append(info, Le16(static_cast<uint16_t>(size)));
    append_text(info, label);
  }
  append_text(info, context);
  info.push_back(std::byte{1});  // the first block, and the only one
  Secret::Bytes extracted = hmac(hash, Secret::Bytes(size), key);
  Secret::Bytes derived = hmac(hash, extracted, info);
  wipe(extracted);
  return derived;
}

}  // namespace

std::optional<TlsIdentity> TlsIdentity::parse(std::string_view text) {
  constexpr size_t kKind = 8;  // "NVMe0R01"
  if (text.size() <= kKind || !text.starts_with("NVMe") || text[kKind] != ' ') return std::nullopt;
  if ((text[4] != '0' && text[4] != '1') || text[5] != 'R') return std::nullopt;
  TlsIdentity identity{.version = static_cast<uint8_t>(text[4] - '0')};
  if (identity.version == 0 && text.size() > kMaxContext) return std::nullopt;
  text.remove_prefix(kKind + 1);
  const auto next = [&text] {
    const std::string_view part = text.substr(0, text.find(' '));
    text.remove_prefix(std::min(part.size() + 1, text.size()));
    return part;
  };
  identity.host = next();
  identity.subsystem = next();
  if (identity.host.size() > kMaxNqn || identity.subsystem.size() > kMaxNqn) return std::nullopt;
  return identity;
}

Result<TlsKey> TlsKey::parse(std::string_view text) {
  constexpr std::string_view what = "invalid NVMe TLS key (generate one with nvme gen-tls-key)";
  auto secret = Secret::parse(text, "NVMeTLSkey-1");
  if (!secret) return Error(secret.error()).with_context(what);
  const size_t size = secret->bytes.size();
  const bool fits = secret->hash == SecretHash::none     ? size == 32 || size == 48
                    : secret->hash == SecretHash::sha256 ? size == 32
                    : secret->hash == SecretHash::sha384 ? size == 48
                                                         : false;
  if (!fits) {
    return Error(Errc::invalid_argument, "it must have 32 bytes for SHA-256 (01) or 48 bytes for SHA-384 (02)")
        .with_context(what);
  }
  return TlsKey{*std::move(secret)};
}

srpc::tls::PreSharedKey TlsKey::pre_shared(const TlsIdentity& of, Rule rule) const {
  const SecretHash used = hash != SecretHash::none ? hash
                          : bytes.size() == 32     ? SecretHash::sha256
                                                   : SecretHash::sha384;
  Bytes retained = hash == SecretHash::none ? bytes : derive(rule, hash, bytes, "tls13 HostNQN", of.host);
  const auto number = static_cast<unsigned>(used);
  const std::string parties = fmt::format("{} {}", of.host, of.subsystem);
  srpc::tls::PreSharedKey made{.identity = fmt::format("NVMe{}R{:02} {}", of.version, number, parties)};
  std::string context;
  if (of.version == 0) {
    context = made.identity;
  } else {
    Bytes text;
    append_text(text, parties);
    append_text(text, " NVMe-over-Fabrics");
    const std::string digest = to_base64(hmac(used, retained, text));
    made.identity += ' ' + digest;
    context = fmt::format("{:02} {}", number, digest);
  }
  made.secret = derive(rule, used, retained, "tls13 nvme-tls-psk", context);
  if (used == SecretHash::sha384) made.hash = srpc::tls::PreSharedKey::Hash::sha384;
  wipe(retained);
  return made;
}

}  // namespace cairn::nvmf
