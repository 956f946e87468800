// The Diffie-Hellman groups of DH-HMAC-CHAP, which are those of RFC 7919, and the one operation in them. Numbers are
// big-endian and have all of their group's bytes, leading zeros too.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "base/rng.h"

namespace cairn::nvmf {

// As they are numbered on the wire. null: no exchange.
enum class DhGroup : uint8_t { null, ffdhe2048, ffdhe3072, ffdhe4096, ffdhe6144, ffdhe8192, count_ };

std::string_view dh_group_name(DhGroup group);
size_t dh_value_bytes(DhGroup group);
// Among the numbers that a host offers; nullopt: we know none of them.
std::optional<DhGroup> choose_dh_group(std::span<const uint8_t> offered);

// base ^ exponent in a group that isn't null. It owns what it is made of, so any thread may compute it.
struct Power {
  using Bytes = std::vector<std::byte>;

  // For one exchange only.
  static Bytes random_exponent(DhGroup group, Rng& rng);
  // Takes milliseconds: not on a reactor. nullopt: the base is no value that an honest peer has.
  std::optional<Bytes> compute() const;

  DhGroup group{};
  Bytes base{std::byte{2}};  // the generator of each group
  Bytes exponent{};
};

}  // namespace cairn::nvmf
