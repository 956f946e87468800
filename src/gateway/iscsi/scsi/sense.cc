#include "gateway/iscsi/scsi/sense.h"

namespace cairn::scsi {

std::array<uint8_t, kSenseBytes> encode(const Sense& sense) {
  std::array<uint8_t, kSenseBytes> out{};
  out[0] = 0x70;
  out[2] = static_cast<uint8_t>(sense.key);
  out[7] = kSenseBytes - 8;
  out[12] = static_cast<uint8_t>(sense.code >> 8);
  out[13] = static_cast<uint8_t>(sense.code);
  if (sense.information) {
    out[0] |= 0x80;
    for (size_t i = 0; i < 4; ++i) out[3 + i] = static_cast<uint8_t>(*sense.information >> (24 - 8 * i));
  }
  if (const auto field = sense.cdb_byte ? sense.cdb_byte : sense.parameter_byte) {
    out[15] = sense.cdb_byte ? 0xc0 : 0x80;  // SKSV, C/D
    out[16] = static_cast<uint8_t>(*field >> 8);
    out[17] = static_cast<uint8_t>(*field);
  }
  return out;
}

Outcome outcome_of(const Error& error) {
  const auto check = [](const Sense& sense) { return Outcome{Status::check_condition, sense}; };
  switch (error.code()) {
    case Errc::ok:
      return {};
    // Initiators come again later, and don't count it against the device.
    case Errc::busy:
    case Errc::unavailable:
    case Errc::stale_epoch:
      return {Status::busy, {}};
    case Errc::invalid_argument:
      return check(kOutOfRange);
    case Errc::not_found:
      return check(kNoLogicalUnit);
    case Errc::condition_failed:
      return {Status::reservation_conflict, {}};
    case Errc::permission_denied:
      return check(kWriteProtected);
    case Errc::no_space:
      return check(kNoSpace);
    case Errc::corrupt:
      return check(kUnrecoveredRead);
    // The effect is unknown: initiators repeat an aborted command.
    case Errc::timed_out:
    case Errc::cancelled:
    case Errc::closed:
      return check(kTimedOut);
    default:
      return check(kTargetFailure);
  }
}

}  // namespace cairn::scsi
