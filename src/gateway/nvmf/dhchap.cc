#include "gateway/nvmf/dhchap.h"

#include <openssl/crypto.h>

#include <algorithm>
#include <array>

#include "base/assert.h"
#include "base/endian.h"
#include "base/sha256.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

using Bytes = std::vector<std::byte>;

// Kinds and numbers of messages.
constexpr uint8_t kCommon = 0;
constexpr uint8_t kDhchap = 1;
constexpr uint8_t kNegotiate = 0x00;
constexpr uint8_t kChallenge = 0x01;
constexpr uint8_t kReply = 0x02;
constexpr uint8_t kSuccess1 = 0x03;
constexpr uint8_t kSuccess2 = 0x04;
constexpr uint8_t kFailure1 = 0xf1;

struct MessageHeader {
  uint8_t type;
  uint8_t id;
  uint8_t reserved[2];
  Le16 transaction;
};

struct Negotiate {
  MessageHeader header;
  uint8_t secure_channel;
  uint8_t protocols;
  // The first of them.
  uint8_t protocol;
  uint8_t reserved9;
  uint8_t hashes;
  uint8_t groups;
  uint8_t hash_list[30];
  uint8_t group_list[30];
};
static_assert(sizeof(Negotiate) == 72);

struct Challenge {
  MessageHeader header;
  uint8_t hash_bytes;
  uint8_t reserved7;
  uint8_t hash;
  uint8_t group;
  Le16 group_bytes;
  Le32 sequence;
};
static_assert(sizeof(Challenge) == 16);

struct Reply {
  MessageHeader header;
  uint8_t hash_bytes;
  uint8_t reserved7;
  uint8_t has_challenge;
  uint8_t reserved9;
  Le16 group_bytes;
  Le32 sequence;
};
static_assert(sizeof(Reply) == 16);

struct Success {
  MessageHeader header;
  uint8_t hash_bytes;
  uint8_t reserved7;
  uint8_t has_response;
  uint8_t reserved9[7];
};
static_assert(sizeof(Success) == 16);

struct Failure {
  MessageHeader header;
  uint8_t reason;
  uint8_t explanation;
};
static_assert(sizeof(Failure) == 8);

}  // namespace

Result<DhchapKey> DhchapKey::parse(std::string_view text) {
  constexpr std::string_view what = "invalid NVMe host secret (generate one with nvme gen-dhchap-key)";
  auto secret = Secret::parse(text, "DHHC-1");
  if (!secret) return std::move(secret).error().with_context(what);
  if (secret->bytes.size() != 32 && secret->bytes.size() != 48 && secret->bytes.size() != 64) {
    return Error(Errc::invalid_argument, "it must have 32, 48 or 64 bytes").with_context(what);
  }
  return DhchapKey{*std::move(secret)};
}

DhchapKey::Bytes DhchapKey::transformed(std::string_view nqn) const {
  if (hash == SecretHash::none) return bytes;
  Bytes text;
  append_text(text, nqn);
  append_text(text, "NVMe-over-Fabrics");
  return hmac(hash, bytes, text);
}

Dhchap::Bytes Dhchap::respond(const Proof& proof) {
  Bytes text;
  if (proof.shared.empty()) {
    append_bytes(text, proof.challenge);
  } else {
    text = hmac(proof.hash, digest(proof.hash, proof.shared), proof.challenge);  // the augmented challenge
  }
  append(text, Le32(proof.sequence));
  append(text, Le16(proof.transaction));
  text.push_back(std::byte{0});  // no secure channel
  append_text(text, proof.who);
  append_text(text, proof.first_nqn);
  text.push_back(std::byte{0});
  append_text(text, proof.second_nqn);
  return hmac(proof.hash, proof.key, text);
}

void Dhchap::take(std::span<const std::byte> message) {
  ASSERT(state_ != State::our_power && state_ != State::shared_power);
  // One try for each connection; a host that has passed may prove it anew.
  if (state_ == State::failed) return;
  failure_ = kWrongPayload;
  if (message.size() >= sizeof(MessageHeader)) {
    const auto header = read_at<MessageHeader>(message, 0);
    const bool begins = header.type == kCommon && header.id == kNegotiate;
    if (begins && (state_ == State::start || state_ == State::passed)) {
      failure_ = negotiate(message);
      state_ = group_ == DhGroup::null ? State::challenge : State::our_power;
    } else if (header.type != kDhchap || header.transaction != transaction_) {
      failure_ = kWrongMessage;
    } else if (state_ == State::response && header.id == kReply) {
      failure_ = read_reply(message);
      if (failure_ == 0 && group_ == DhGroup::null) failure_ = check_response();
      state_ = group_ == DhGroup::null ? State::success : State::shared_power;
    } else if (state_ == State::confirmation && header.id == kSuccess2) {
      failure_ = 0;
      pass();
    } else {
      failure_ = kWrongMessage;
    }
  }
  if (failure_ != 0) state_ = State::failed;
}

std::optional<Power> Dhchap::wanted() const {
  if (state_ == State::our_power) return Power{.group = group_, .exponent = exponent_};
  if (state_ == State::shared_power) return Power{.group = group_, .base = host_value_, .exponent = exponent_};
  return std::nullopt;
}

void Dhchap::computed(std::optional<Bytes> result) {
  if (state_ == State::our_power) {
    ASSERT(result.has_value());
    our_value_ = *std::move(result);
    state_ = State::challenge;
    return;
  }
  ASSERT(state_ == State::shared_power);
  failure_ = kWrongPayload;
  if (result) {
    shared_ = *std::move(result);
    failure_ = check_response();
  }
  state_ = failure_ == 0 ? State::success : State::failed;
}

void Dhchap::renew(Parties parties) {
  ASSERT(passed());
  parties_ = std::move(parties);
}

void Dhchap::pass() {
  state_ = State::passed;
  has_passed_ = true;
  // The next transaction may have the null group, and a queue lives long.
  for (Bytes* used : {&exponent_, &our_value_, &host_value_, &shared_}) {
    OPENSSL_cleanse(used->data(), used->size());
    *used = Bytes();
  }
}

uint8_t Dhchap::negotiate(std::span<const std::byte> message) {
  if (message.size() < sizeof(Negotiate)) return kWrongPayload;
  const auto request = read_at<Negotiate>(message, 0);
  transaction_ = request.header.transaction;
  if (request.secure_channel != 0) return kNoSecureChannel;
  if (request.protocols == 0 || request.protocol != 1) return kNotUsable;
  const auto hashes = std::span(request.hash_list).first(std::min<size_t>(request.hashes, 30));
  const auto groups = std::span(request.group_list).first(std::min<size_t>(request.groups, 30));
  const auto hash = std::ranges::find_if(hashes, [](uint8_t id) { return id >= 1 && id <= 3; });
  if (hash == hashes.end()) return kNoHash;
  std::optional<DhGroup> group;
  if (with_groups_) {
    group = choose_dh_group(groups);
  } else if (std::ranges::find(groups, uint8_t{0}) != groups.end()) {
    group = DhGroup::null;
  }
  if (!group) return kNoGroup;
  hash_ = static_cast<SecretHash>(*hash);
  group_ = *group;
  if (group_ != DhGroup::null) exponent_ = Power::random_exponent(group_, *rng_);
  return 0;
}

// After the header: the response, room for the host's challenge whether it has one or not, and g^y.
uint8_t Dhchap::read_reply(std::span<const std::byte> message) {
  if (message.size() < sizeof(Reply)) return kWrongPayload;
  const auto reply = read_at<Reply>(message, 0);
  const size_t size = digest_bytes(hash_);
  const size_t value_bytes = dh_value_bytes(group_);
  if (reply.hash_bytes != size || reply.group_bytes != value_bytes) return kWrongPayload;
  if (message.size() < sizeof reply + 2 * size + value_bytes) return kWrongPayload;
  const auto part = [&message](size_t offset, size_t bytes) {
    const auto found = message.subspan(sizeof(Reply) + offset, bytes);
    return Bytes(found.begin(), found.end());
  };
  response_ = part(0, size);
  host_challenge_ = part(size, (reply.has_challenge & 1) != 0 ? size : 0);
  host_value_ = part(2 * size, value_bytes);
  host_sequence_ = reply.sequence;
  return 0;
}

uint8_t Dhchap::check_response() {
  ASSERT(shared_.size() == dh_value_bytes(group_));
  const Bytes expected = respond({.hash = hash_,
                                  .key = parties_.host_key.transformed(parties_.host),
                                  .challenge = challenge_,
                                  .shared = shared_,
                                  .sequence = sequence_,
                                  .transaction = transaction_,
                                  .who = "HostHost",
                                  .first_nqn = parties_.host,
                                  .second_nqn = parties_.subsystem});
  if (!equal_secret(expected, response_)) return kWrongProof;
  if (!host_challenge_.empty() && !parties_.our_key) return kWrongProof;  // we can't prove what nobody has told us
  // What it had from us isn't answered: a mirror would pass.
  if (host_challenge_ == challenge_) return kWrongProof;
  return 0;
}

Dhchap::Bytes Dhchap::answer() {
  ASSERT(state_ != State::our_power && state_ != State::shared_power);
  Bytes out;
  const auto header = [this](uint8_t type, uint8_t id) {
    return MessageHeader{.type = type, .id = id, .reserved = {}, .transaction = transaction_};
  };
  const auto size = static_cast<uint8_t>(digest_bytes(hash_));
  switch (state_) {
    case State::challenge:
      challenge_.resize(size);
      rng_->fill(challenge_);
      sequence_ = static_cast<uint32_t>(rng_->below(UINT32_MAX)) + 1;
      append(out, Challenge{.header = header(kDhchap, kChallenge),
                            .hash_bytes = size,
                            .reserved7 = 0,
                            .hash = static_cast<uint8_t>(hash_),
                            .group = static_cast<uint8_t>(group_),
                            .group_bytes = static_cast<uint16_t>(our_value_.size()),
                            .sequence = sequence_});
      append_bytes(out, challenge_);
      append_bytes(out, our_value_);
      state_ = State::response;
      return out;
    case State::success: {
      const bool mutual = !host_challenge_.empty();
      append(out, Success{.header = header(kDhchap, kSuccess1),
                          .hash_bytes = size,
                          .reserved7 = 0,
                          .has_response = mutual,
                          .reserved9 = {}});
      if (mutual) {
        append_bytes(out, respond({.hash = hash_,
                                   .key = parties_.our_key->transformed(parties_.subsystem),
                                   .challenge = host_challenge_,
                                   .shared = shared_,
                                   .sequence = host_sequence_,
                                   .transaction = transaction_,
                                   .who = "Controller",
                                   .first_nqn = parties_.subsystem,
                                   .second_nqn = parties_.host}));
        state_ = State::confirmation;
      } else {
        pass();
      }
      return out;
    }
    default:
      if (failure_ == 0) failure_ = kWrongMessage;
      state_ = State::failed;
      append(out, Failure{.header = header(kCommon, kFailure1), .reason = 1, .explanation = failure_});
      return out;
  }
}

}  // namespace cairn::nvmf
