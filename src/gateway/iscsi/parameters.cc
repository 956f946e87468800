#include "gateway/iscsi/parameters.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <optional>

#include "gateway/iscsi/text.h"

namespace cairn::iscsi {
namespace {

enum class Rule : uint8_t {
  minimum,  // of both numbers
  maximum,
  both,     // Yes if both say so
  either,   // Yes if one says so
  digest,   // the first of a list that we have
  declare,  // they tell, we don't answer
  refuse,   // of a revision that is no more
};

struct Key {
  std::string_view name;
  Rule rule;
  uint32_t ours;  // a number, or Yes
  uint32_t least = 0;
  uint32_t most = 1;
  uint32_t SessionParameters::* number = nullptr;
  bool SessionParameters::* flag = nullptr;
};

using P = SessionParameters;
constexpr uint32_t kMaxLength = (1U << 24) - 1;
constexpr auto kKeys = std::to_array<Key>({
    {"HeaderDigest", Rule::digest, 0, 0, 1, nullptr, &P::header_digest},
    {"DataDigest", Rule::digest, 0, 0, 1, nullptr, &P::data_digest},
    {"MaxConnections", Rule::minimum, 1, 1, 65535},
    {"InitialR2T", Rule::either, 0, 0, 1, nullptr, &P::initial_r2t},
    {"ImmediateData", Rule::both, 1, 0, 1, nullptr, &P::immediate_data},
    {"MaxRecvDataSegmentLength", Rule::declare, 0, 512, kMaxLength, &P::max_segment},
    {"MaxBurstLength", Rule::minimum, 1024 * 1024, 512, kMaxLength, &P::max_burst},
    {"FirstBurstLength", Rule::minimum, kOurSegment, 512, kMaxLength, &P::first_burst},
    {"DefaultTime2Wait", Rule::maximum, 0, 0, 3600},
    {"DefaultTime2Retain", Rule::minimum, 0, 0, 3600},
    {"MaxOutstandingR2T", Rule::minimum, 4, 1, 65535, &P::max_outstanding_r2t},
    {"DataPDUInOrder", Rule::either, 1},
    {"DataSequenceInOrder", Rule::either, 1},
    {"ErrorRecoveryLevel", Rule::minimum, 0, 0, 2},
    {"iSCSIProtocolLevel", Rule::minimum, 1, 0, 31},
    {"IFMarker", Rule::both, 0},
    {"OFMarker", Rule::both, 0},
    {"IFMarkInt", Rule::refuse, 0},
    {"OFMarkInt", Rule::refuse, 0},
});

Negotiated negotiate_number(const Key& key, std::string_view value, SessionParameters& parameters,
                            std::string& answer) {
  const auto theirs = parse_number(value);
  if (!theirs || *theirs < key.least || *theirs > key.most) return Negotiated::invalid;
  uint32_t agreed = *theirs;
  if (key.rule == Rule::minimum) agreed = std::min(agreed, key.ours);
  if (key.rule == Rule::maximum) agreed = std::max(agreed, key.ours);
  if (key.number != nullptr) parameters.*key.number = agreed;
  if (key.rule != Rule::declare) answer = std::to_string(agreed);
  return Negotiated::answered;
}

// In the initiator's order of preference.
Negotiated choose_checksum(const Key& key, std::string_view list, SessionParameters& parameters, std::string& answer) {
  while (!list.empty()) {
    const std::string_view one = list.substr(0, list.find(','));
    list.remove_prefix(std::min(one.size() + 1, list.size()));
    if (one != "CRC32C" && one != "None") continue;
    parameters.*key.flag = one == "CRC32C";
    answer = one;
    return Negotiated::answered;
  }
  return Negotiated::invalid;
}

}  // namespace

std::string SessionParameters::initiator_port() const { return fmt::format("{},i,{:#014x}", initiator, isid); }

bool is_known_key(std::string_view key) {
  constexpr std::array kOthers = {"AuthMethod",     "CHAP_A",
                                  "CHAP_C",         "CHAP_I",
                                  "CHAP_N",         "CHAP_R",
                                  "InitiatorAlias", "InitiatorName",
                                  "SendTargets",    "SessionType",
                                  "TargetAddress",  "TargetAlias",
                                  "TargetName",     "TargetPortalGroupTag",
                                  "TaskReporting",  "X#NodeArchitecture"};
  return std::ranges::find(kKeys, key, &Key::name) != kKeys.end() || std::ranges::find(kOthers, key) != kOthers.end();
}

Negotiated negotiate(std::string_view name, std::string_view value, SessionParameters& parameters,
                     std::string& answer) {
  // Nothing may depend on it (RFC 7143 section 13.26.2).
  if (name == "X#NodeArchitecture") return Negotiated::answered;
  // A list, of which RFC 7143 has the one that we follow.
  if (name == "TaskReporting") {
    answer = value.find("RFC3720") == std::string_view::npos ? "Reject" : "RFC3720";
    return Negotiated::answered;
  }
  const auto key = std::ranges::find(kKeys, name, &Key::name);
  if (key == kKeys.end()) return Negotiated::unknown;
  switch (key->rule) {
    case Rule::digest:
      return choose_checksum(*key, value, parameters, answer);
    case Rule::both:
    case Rule::either: {
      if (value != "Yes" && value != "No") return Negotiated::invalid;
      const bool theirs = value == "Yes";
      const bool ours = key->ours != 0;
      const bool agreed = key->rule == Rule::both ? theirs && ours : theirs || ours;
      if (key->flag != nullptr) parameters.*key->flag = agreed;
      answer = agreed ? "Yes" : "No";
      return Negotiated::answered;
    }
    case Rule::refuse:
      answer = "Reject";
      return Negotiated::answered;
    default:
      return negotiate_number(*key, value, parameters, answer);
  }
}

}  // namespace cairn::iscsi
