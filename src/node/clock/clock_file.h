// The file `clock` in the data directory, by which a node recognizes that its clock has jumped while it was down.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "cluster/clock/quorum_clock.h"
#include "control/sealed.h"
#include "file/codec.h"

namespace cairn::node {

struct ClockFile {
  static constexpr uint8_t kType = 112;
  static constexpr uint8_t kVersion = 1;

  std::string boot_id{};  // the kernel's; empty: unknown
  cluster::QuorumClock::State state{};

  auto fields(this auto& self) {
    return std::tie(self.boot_id, self.state.at.ns, self.state.expected_unix_ns, self.state.confirmed_unix_ns,
                    self.state.unmeasured.ns, self.state.jumped);
  }

  std::string encode() const { return control::seal(kType, kVersion, file::encode(*this)); }

  // Errors: corrupt, unsupported.
  static Result<ClockFile> decode(std::string_view bytes) {
    TRY(const std::string_view content, control::unseal(kType, kVersion, "the clock file", bytes));
    ClockFile found;
    if (!file::decode(content, found)) return Error(Errc::corrupt, "the clock file can't be parsed");
    return found;
  }
};

}  // namespace cairn::node
