#include "admin/auth/password_hasher.h"

#include <fmt/format.h>
#include <openssl/evp.h>

#include <array>
#include <cstdint>
#include <span>
#include <utility>

#include "base/hex.h"
#include "base/id.h"
#include "base/sha256.h"
#include "reactor/offload_start.h"

namespace cairn::admin {
namespace {

// N, r and p of RFC 7914, which need 32 MiB. Stored hashes depend on them.
constexpr uint64_t kScryptCost = 32'768;
constexpr uint64_t kScryptBlockSize = 8;
constexpr uint64_t kScryptLanes = 1;
constexpr uint64_t kScryptMaxBytes = uint64_t{64} << 20;
constexpr size_t kMaxWaitingPasswords = 64;

Result<std::string> scrypt_record(const std::string& password, const std::string& salt) {
  std::array<unsigned char, 32> key{};
  if (::EVP_PBE_scrypt(password.data(), password.size(), reinterpret_cast<const unsigned char*>(salt.data()),
                       salt.size(), kScryptCost, kScryptBlockSize, kScryptLanes, kScryptMaxBytes, key.data(),
                       key.size()) != 1)
    return Error(Errc::busy, "the password can't be hashed: the node is out of memory, or its OpenSSL has no scrypt");
  return fmt::format("{}$scrypt${}", salt, to_hex(std::as_bytes(std::span(key))));
}

}  // namespace

Task<Result<std::string>> PasswordHasher::derive(std::string password, std::string salt) {
  if (waiting_ >= kMaxWaitingPasswords) co_return Error(Errc::busy, "too many logins at once; try again");
  CO_TRY(start_offload_pool(thread_, "cairn-password", 1));
  ++waiting_;
  Result<std::string> record = co_await offload(*thread_, reactor_, [&] { return scrypt_record(password, salt); });
  --waiting_;
  co_return record;
}

Task<Result<std::string>> PasswordHasher::hash(std::string password) {
  return derive(std::move(password), Id128::random(rng_).to_string());
}

Task<Result<bool>> PasswordHasher::matches(std::string password, std::string stored) {
  std::string salt = stored.empty() ? std::string("no login") : stored.substr(0, stored.find('$'));
  CO_TRY(const std::string record, co_await derive(std::move(password), std::move(salt)));
  co_return equal_secret(record, stored);
}

}  // namespace cairn::admin
