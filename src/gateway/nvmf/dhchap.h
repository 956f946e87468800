// DH-HMAC-CHAP (NVMe Base 2.0 section 8.13.5): how a host proves after Connect that it has the secret of its name, and,
// if it asks, how we prove to have ours. Pure: messages in, messages out.
//
//   host: negotiate ─► we: challenge ─► host: response (and its challenge) ─► we: success (and our response) ─► done
//
// With a Diffie-Hellman group our challenge carries g^x and the host's response g^y, and both sides answer challenges
// that are augmented by g^xy: who only listens has nothing to try secrets against. The two exponentiations are left to
// the caller, who has a thread for them:
//
//   dhchap.take(message);
//   if (auto power = dhchap.wanted()) dhchap.computed(power->compute());
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/rng.h"
#include "base/status.h"
#include "gateway/nvmf/dh_group.h"
#include "gateway/nvmf/secret.h"

namespace cairn::nvmf {

struct DhchapKey : Secret {
  // "DHHC-1:01:BASE64:", as `nvme gen-dhchap-key` makes it.
  static Result<DhchapKey> parse(std::string_view text);
  // What is proven with, for the one whose key it is.
  Bytes transformed(std::string_view nqn) const;
};

class Dhchap {
 public:
  using Bytes = std::vector<std::byte>;
  struct Parties {
    std::string host{};  // NQNs
    std::string subsystem{};
    DhchapKey host_key{};
    std::optional<DhchapKey> our_key{};
  };
  // Not `with_groups`: nothing is ever wanted(), and a host that insists on a group fails.
  Dhchap(Rng& rng, Parties parties, bool with_groups)
      : rng_(&rng), parties_(std::move(parties)), with_groups_(with_groups) {}

  // A message of the host. What is wrong with it stands in the next answer.
  void take(std::span<const std::byte> message);
  // What must be computed before the next message of either side.
  std::optional<Power> wanted() const;
  void computed(std::optional<Bytes> result);
  // Ours.
  Bytes answer();

  // The last transaction has ended so.
  bool passed() const { return state_ == State::passed; }
  bool failed() const { return state_ == State::failed; }
  // The host may be served: also while it proves itself anew, until that fails.
  bool proven() const { return has_passed_ && !failed(); }
  DhGroup group() const { return group_; }
  const Parties& parties() const { return parties_; }
  // With other secrets for the next transaction, when one has passed().
  void renew(Parties parties);
  // After a move to another reactor.
  void set_rng(Rng& rng) { rng_ = &rng; }

  // The proof of one side: `who` is "HostHost" or "Controller".
  struct Proof {
    SecretHash hash{};
    std::span<const std::byte> key{};  // transformed
    std::span<const std::byte> challenge{};
    std::span<const std::byte> shared{};  // g^xy; empty: the null group
    uint32_t sequence = 0;
    uint16_t transaction = 0;
    std::string_view who{};
    std::string_view first_nqn{};
    std::string_view second_nqn{};
  };
  static Bytes respond(const Proof& proof);

 private:
  enum class State : uint8_t {
    start,
    our_power,
    challenge,
    response,
    shared_power,
    success,
    confirmation,
    passed,
    failed
  };
  // Why it failed: an explanation of FAILURE1.
  static constexpr uint8_t kWrongProof = 1;
  static constexpr uint8_t kNotUsable = 2;
  static constexpr uint8_t kNoSecureChannel = 3;
  static constexpr uint8_t kNoHash = 4;
  static constexpr uint8_t kNoGroup = 5;
  static constexpr uint8_t kWrongPayload = 6;
  static constexpr uint8_t kWrongMessage = 7;

  // Each returns 0 or the explanation.
  uint8_t negotiate(std::span<const std::byte> message);
  uint8_t read_reply(std::span<const std::byte> message);
  uint8_t check_response();
  void pass();

  Rng* rng_;
  Parties parties_;
  const bool with_groups_;
  State state_ = State::start;
  bool has_passed_ = false;
  uint8_t failure_ = 0;
  uint16_t transaction_ = 0;
  SecretHash hash_ = SecretHash::sha256;
  DhGroup group_ = DhGroup::null;
  uint32_t sequence_ = 0;
  Bytes challenge_;
  Bytes response_;
  uint32_t host_sequence_ = 0;
  Bytes host_challenge_;  // empty: it doesn't ask
  // Of one transaction; empty with the null group.
  Bytes exponent_;
  Bytes our_value_;
  Bytes host_value_;
  Bytes shared_;
};

}  // namespace cairn::nvmf
