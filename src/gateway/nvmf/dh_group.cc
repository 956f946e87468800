#include "gateway/nvmf/dh_group.h"

#include <openssl/bn.h>
#include <openssl/core_names.h>
#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <memory>

#include "base/assert.h"

namespace cairn::nvmf {
namespace {

struct Facts {
  const char* name;  // OpenSSL's, too
  size_t value_bytes;
  // Twice the group's strength is enough (RFC 7919 section 5.2), and a tenth of the work of a whole one.
  size_t exponent_bytes;
};
constexpr std::array<Facts, static_cast<size_t>(DhGroup::count_)> kGroups = {{{"null", 0, 0},
                                                                              {"ffdhe2048", 256, 32},
                                                                              {"ffdhe3072", 384, 40},
                                                                              {"ffdhe4096", 512, 48},
                                                                              {"ffdhe6144", 768, 48},
                                                                              {"ffdhe8192", 1024, 56}}};

// 3,072 bits are as strong as SHA-256, which hosts name first. Both sides pay for more, for each queue.
constexpr std::array kPreferred = {DhGroup::ffdhe3072, DhGroup::ffdhe4096, DhGroup::ffdhe2048,
                                   DhGroup::ffdhe6144, DhGroup::ffdhe8192, DhGroup::null};

const Facts& facts(DhGroup group) { return kGroups.at(static_cast<size_t>(group)); }

template <auto Free>
struct Freeing {
  void operator()(auto* object) const { Free(object); }
};
using Number = std::unique_ptr<BIGNUM, Freeing<BN_clear_free>>;

Number number(std::span<const std::byte> bytes) {
  Number made(BN_bin2bn(reinterpret_cast<const unsigned char*>(bytes.data()), static_cast<int>(bytes.size()), nullptr));
  ASSERT(made != nullptr);
  return made;
}

// For a group with a name OpenSSL generates nothing: it looks the prime up.
Number prime(DhGroup group) {
  const std::unique_ptr<EVP_PKEY_CTX, Freeing<EVP_PKEY_CTX_free>> context(
      EVP_PKEY_CTX_new_from_name(nullptr, "DH", nullptr));
  ASSERT(context != nullptr);
  ASSERT(EVP_PKEY_paramgen_init(context.get()) == 1);
  ASSERT(EVP_PKEY_CTX_set_group_name(context.get(), facts(group).name) == 1);
  EVP_PKEY* made = nullptr;
  ASSERT(EVP_PKEY_paramgen(context.get(), &made) == 1);
  const std::unique_ptr<EVP_PKEY, Freeing<EVP_PKEY_free>> parameters(made);
  BIGNUM* found = nullptr;
  ASSERT(EVP_PKEY_get_bn_param(parameters.get(), OSSL_PKEY_PARAM_FFC_P, &found) == 1);
  return Number(found);
}

// RFC 7919 section 5.1: 1 < value < p - 1. The primes are safe ones, so there is no other small subgroup. Testing for
// the large one would cost ten exchanges, to hide one bit of an exponent that is never used again.
bool is_in_range(const BIGNUM* value, const BIGNUM* modulus) {
  const Number last(BN_dup(modulus));
  ASSERT(last != nullptr);
  ASSERT(BN_sub_word(last.get(), 1) == 1);
  return BN_cmp(value, BN_value_one()) > 0 && BN_cmp(value, last.get()) < 0;
}

}  // namespace

std::string_view dh_group_name(DhGroup group) { return facts(group).name; }

size_t dh_value_bytes(DhGroup group) { return facts(group).value_bytes; }

std::optional<DhGroup> choose_dh_group(std::span<const uint8_t> offered) {
  for (const DhGroup group : kPreferred) {
    if (std::ranges::find(offered, static_cast<uint8_t>(group)) != offered.end()) return group;
  }
  return std::nullopt;
}

Power::Bytes Power::random_exponent(DhGroup group, Rng& rng) {
  ASSERT(group != DhGroup::null);
  Bytes exponent(facts(group).exponent_bytes);
  rng.fill(exponent);
  exponent.front() |= std::byte{0x80};  // each is as long, and takes as long
  return exponent;
}

std::optional<Power::Bytes> Power::compute() const {
  ASSERT(group != DhGroup::null);
  const Number modulus = prime(group);
  const Number value = number(base);
  if (!is_in_range(value.get(), modulus.get())) return std::nullopt;
  const std::unique_ptr<BN_CTX, Freeing<BN_CTX_free>> scratch(BN_CTX_new());
  const Number result(BN_new());
  ASSERT(scratch != nullptr && result != nullptr);
  ASSERT(BN_mod_exp_mont_consttime(result.get(), value.get(), number(exponent).get(), modulus.get(), scratch.get(),
                                   nullptr) == 1);
  Bytes out(dh_value_bytes(group));
  ASSERT(BN_bn2binpad(result.get(), reinterpret_cast<unsigned char*>(out.data()), static_cast<int>(out.size())) > 0);
  return out;
}

}  // namespace cairn::nvmf
