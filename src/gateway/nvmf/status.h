// Status of a completion: code type and code (NVMe Base 2.0 section 4.2.3), and whether the host should try again.
#pragma once

#include <cstdint>

#include "base/status.h"

namespace cairn::nvmf {

class Status {
 public:
  // The code with its type in the upper byte. `final`: the same command would fail again.
  enum class Retry : uint8_t { final, at_once, later };
  constexpr Status() = default;
  constexpr explicit Status(uint16_t code, Retry retry = Retry::final) : code_(code), retry_(retry) {}

  constexpr bool ok() const { return code_ == 0; }
  constexpr uint16_t code() const { return code_; }
  // As it stands in a completion, above the phase bit: CRD 1 is the delay that Identify Controller tells.
  constexpr uint16_t wire() const {
    if (ok()) return 0;
    const unsigned retry = retry_ == Retry::final ? 1U << 15 : retry_ == Retry::later ? 1U << 12 : 0U;
    return static_cast<uint16_t>((code_ & 0xffU) << 1 | (code_ & 0x700U) << 1 | retry);
  }
  bool operator==(const Status& other) const { return code_ == other.code_; }

 private:
  uint16_t code_ = 0;
  Retry retry_ = Retry::final;
};

namespace status {
// Generic.
inline constexpr Status success{};
inline constexpr Status invalid_opcode{0x001};
inline constexpr Status invalid_field{0x002};
inline constexpr Status internal_error{0x006, Status::Retry::at_once};
inline constexpr Status aborted{0x007};
inline constexpr Status failed_fused{0x009};
inline constexpr Status missing_fused{0x00a};
inline constexpr Status invalid_namespace{0x00b};
inline constexpr Status sequence_error{0x00c};
inline constexpr Status invalid_sgl_type{0x011};
inline constexpr Status invalid_sgl_length{0x00f};
inline constexpr Status invalid_sgl_offset{0x016};
inline constexpr Status atomic_unit_exceeded{0x014};
inline constexpr Status host_id_format{0x018};
inline constexpr Status preempted{0x01b};  // Command Aborted due to Preempt and Abort
inline constexpr Status write_protected{0x020};
inline constexpr Status interrupted{0x021, Status::Retry::later};
inline constexpr Status transport_error{0x022, Status::Retry::at_once};
inline constexpr Status beyond_end{0x080};
inline constexpr Status no_space{0x081};
inline constexpr Status not_ready{0x082, Status::Retry::at_once};
inline constexpr Status reservation_conflict{0x083};
// Of one command.
inline constexpr Status too_many_aborts{0x103};
inline constexpr Status too_many_event_requests{0x105};
inline constexpr Status invalid_log_page{0x109};
inline constexpr Status feature_not_saveable{0x10d};
inline constexpr Status connect_incompatible{0x180};
inline constexpr Status connect_busy{0x181, Status::Retry::at_once};
inline constexpr Status connect_invalid{0x182};
inline constexpr Status connect_invalid_host{0x184};
inline constexpr Status invalid_queue_type{0x185};
inline constexpr Status authentication_required{0x191};
// Of the path: hosts try another one.
inline constexpr Status inaccessible{0x302, Status::Retry::at_once};
inline constexpr Status path_in_transition{0x303, Status::Retry::at_once};
// Of the medium.
inline constexpr Status write_fault{0x280};
inline constexpr Status unrecovered_read{0x281};
inline constexpr Status compare_failure{0x285};
// Never sent: the command isn't answered, or not by this.
inline constexpr Status unanswered{0x7ff};
}  // namespace status

// What a volume's error means to a host. `writing`: the command would have changed something.
Status status_of(Errc code, bool writing) noexcept;

}  // namespace cairn::nvmf
