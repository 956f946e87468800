// How a SCSI command ends: a status (SAM-5 section 5.3.1) and, with CHECK CONDITION, sense data (SPC-4 section 4.5).
#pragma once

#include <array>
#include <cstdint>
#include <optional>

#include "base/status.h"

namespace cairn::scsi {

enum class Status : uint8_t {
  good = 0x00,
  check_condition = 0x02,
  busy = 0x08,
  reservation_conflict = 0x18,
  task_set_full = 0x28,
  task_aborted = 0x40,
};

enum class SenseKey : uint8_t {
  no_sense = 0x0,
  not_ready = 0x2,
  medium_error = 0x3,
  hardware_error = 0x4,
  illegal_request = 0x5,
  unit_attention = 0x6,
  data_protect = 0x7,
  copy_aborted = 0xa,
  aborted_command = 0xb,
  miscompare = 0xe,
};

struct Sense {
  SenseKey key = SenseKey::no_sense;
  uint16_t code = 0;  // additional sense code and its qualifier: 0x2100 is 21h/00h
  std::optional<uint32_t> information{};
  // Where the field begins that is invalid; one of them at most.
  std::optional<uint16_t> cdb_byte{};
  std::optional<uint16_t> parameter_byte{};

  bool operator==(const Sense&) const = default;
};

inline constexpr Sense kNoSense{};
inline constexpr Sense kInvalidOpcode{.key = SenseKey::illegal_request, .code = 0x2000};
inline constexpr Sense kOutOfRange{.key = SenseKey::illegal_request, .code = 0x2100};
inline constexpr Sense kNoLogicalUnit{.key = SenseKey::illegal_request, .code = 0x2500};
inline constexpr Sense kInvalidParameter{.key = SenseKey::illegal_request, .code = 0x2600};
inline constexpr Sense kInvalidRelease{.key = SenseKey::illegal_request, .code = 0x2604};
inline constexpr Sense kTooManyTargets{.key = SenseKey::illegal_request, .code = 0x2606};
inline constexpr Sense kUnsupportedTarget{.key = SenseKey::illegal_request, .code = 0x2607};
inline constexpr Sense kTooManySegments{.key = SenseKey::illegal_request, .code = 0x2608};
inline constexpr Sense kUnsupportedSegment{.key = SenseKey::illegal_request, .code = 0x2609};
inline constexpr Sense kParameterListLength{.key = SenseKey::illegal_request, .code = 0x1a00};
// The transport announced another amount of data than the CDB asks for.
inline constexpr Sense kWrongDataLength{.key = SenseKey::illegal_request, .code = 0x0e03};
inline constexpr Sense kWriteProtected{.key = SenseKey::data_protect, .code = 0x2700};
inline constexpr Sense kNoSpace{.key = SenseKey::data_protect, .code = 0x2707};
inline constexpr Sense kUnrecoveredRead{.key = SenseKey::medium_error, .code = 0x1100};
inline constexpr Sense kTargetFailure{.key = SenseKey::hardware_error, .code = 0x4400};
inline constexpr Sense kTimedOut{.key = SenseKey::aborted_command, .code = 0x0801};
inline constexpr Sense kProtocolCrcError{.key = SenseKey::aborted_command, .code = 0x4705};
inline constexpr Sense kMiscompare{.key = SenseKey::miscompare, .code = 0x1d00};
inline constexpr Sense kCopyTargetUnreachable{.key = SenseKey::copy_aborted, .code = 0x0d02};
inline constexpr Sense kCopyFailed{.key = SenseKey::copy_aborted};

// Unit attentions.
inline constexpr Sense kPowerOn{.key = SenseKey::unit_attention, .code = 0x2900};
inline constexpr Sense kResetOccurred{.key = SenseKey::unit_attention, .code = 0x2903};
inline constexpr Sense kReservationsPreempted{.key = SenseKey::unit_attention, .code = 0x2a03};
inline constexpr Sense kReservationsReleased{.key = SenseKey::unit_attention, .code = 0x2a04};
inline constexpr Sense kRegistrationsPreempted{.key = SenseKey::unit_attention, .code = 0x2a05};
inline constexpr Sense kAccessStateChanged{.key = SenseKey::unit_attention, .code = 0x2a06};
inline constexpr Sense kCapacityChanged{.key = SenseKey::unit_attention, .code = 0x2a09};
inline constexpr Sense kCommandsCleared{.key = SenseKey::unit_attention, .code = 0x2f00};
inline constexpr Sense kInquiryDataChanged{.key = SenseKey::unit_attention, .code = 0x3f03};
inline constexpr Sense kLunsChanged{.key = SenseKey::unit_attention, .code = 0x3f0e};

constexpr Sense invalid_field(uint16_t cdb_byte) {
  return {.key = SenseKey::illegal_request, .code = 0x2400, .information = {}, .cdb_byte = cdb_byte};
}
constexpr Sense invalid_parameter(size_t list_byte) {
  return {.key = SenseKey::illegal_request, .code = 0x2600, .parameter_byte = static_cast<uint16_t>(list_byte)};
}

inline constexpr size_t kSenseBytes = 18;
// Fixed format, current error: what the control mode page (D_SENSE = 0) promises.
std::array<uint8_t, kSenseBytes> encode(const Sense& sense);

// What a volume's error looks like to an initiator.
struct Outcome {
  Status status = Status::good;
  Sense sense{};
};
Outcome outcome_of(const Error& error);

}  // namespace cairn::scsi
