// What the two sides of a session have agreed on, and how they come to it (RFC 7143 chapter 13).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "block/origin.h"

namespace cairn::iscsi {

// What we take in one data segment.
inline constexpr uint32_t kOurSegment = 256 * 1024;

struct SessionParameters {
  std::string initiator{};  // its IQN
  std::string alias{};      // what its administrator calls it
  std::string target{};     // the target's IQN; none in a discovery session
  bool discovery = false;
  uint64_t isid = 0;
  uint16_t cid = 0;  // of its one connection
  block::Origin from = block::Origin::foreign;

  uint32_t max_segment = 8192;  // what the initiator takes
  uint32_t max_burst = 262144;
  uint32_t first_burst = 65536;
  uint32_t max_outstanding_r2t = 1;
  bool initial_r2t = true;
  bool immediate_data = true;
  bool header_digest = false;
  bool data_digest = false;

  // SCSI's name of the initiator port.
  std::string initiator_port() const;
};

enum class Negotiated : uint8_t {
  answered,  // `answer` has what we say, if anything
  unknown,   // not a key of operational negotiation
  invalid,   // a value that the key can't have
};
// One key that the initiator offers. `answer` stays empty for declarations.
Negotiated negotiate(std::string_view key, std::string_view value, SessionParameters& parameters, std::string& answer);
// In whichever phase: such a key is never "NotUnderstood" (RFC 7143 section 6.2).
bool is_known_key(std::string_view key);

}  // namespace cairn::iscsi
