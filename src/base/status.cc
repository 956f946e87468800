#include "base/status.h"

#include <array>
#include <atomic>
#include <cerrno>
#include <cstring>
#include <functional>

#include "base/scrambled_errors.h"

namespace cairn {
namespace {

constexpr std::array<std::string_view, 21> kNames = {"ok",
                                                     "invalid_argument",
                                                     "not_found",
                                                     "already_exists",
                                                     "condition_failed",
                                                     "no_space",
                                                     "corrupt",
                                                     "io_error",
                                                     "device_fenced",
                                                     "busy",
                                                     "timed_out",
                                                     "cancelled",
                                                     "closed",
                                                     "unavailable",
                                                     "stale_epoch",
                                                     "permission_denied",
                                                     "unauthenticated",
                                                     "unsupported",
                                                     "protocol_error",
                                                     "too_large",
                                                     "unknown"};
static_assert(kNames.size() == static_cast<size_t>(Errc::unknown) + 1);

std::atomic<bool> scrambles_messages{false};

void scramble(std::string& message) {
  uint64_t state = std::hash<std::string>{}(message);
  for (char& letter : message) {
    state = state * 6364136223846793005U + 1442695040888963407U;  // Knuth's linear congruential generator
    letter = static_cast<char>('A' + (state >> 33) % 26);
  }
}

Errc errc_from_errno(int errno_value) {
  switch (errno_value) {
    case ENOENT:
    case ENODEV:
    case ENXIO:
      return Errc::not_found;
    case EEXIST:
      return Errc::already_exists;
    case EACCES:
    case EPERM:
    case EROFS:
      return Errc::permission_denied;
    case ENOSPC:
    case EDQUOT:
      return Errc::no_space;
    case EINVAL:
    case ENOTDIR:
    case EISDIR:
    case ENAMETOOLONG:
    case EADDRNOTAVAIL:
      return Errc::invalid_argument;
    case EFBIG:
      return Errc::too_large;
    // The system's own limits: it may go better later.
    case EBUSY:
    case EADDRINUSE:
    case EAGAIN:
    case EMFILE:
    case ENFILE:
    case ENOMEM:
    case ENOBUFS:
      return Errc::busy;
    case ECANCELED:
      return Errc::cancelled;
    case ETIMEDOUT:
      return Errc::timed_out;
    case ECONNREFUSED:
    case EHOSTUNREACH:
    case EHOSTDOWN:
    case ENETUNREACH:
    case ENETDOWN:
      return Errc::unavailable;
    case EPIPE:
    case ECONNRESET:
    case ECONNABORTED:
    case ENOTCONN:
    case ESHUTDOWN:
      return Errc::closed;
    case ENOSYS:
    case EOPNOTSUPP:
    case EAFNOSUPPORT:
    case EPROTONOSUPPORT:
      return Errc::unsupported;
    default:
      return Errc::io_error;
  }
}

}  // namespace

std::string_view errc_name(Errc code) noexcept {
  const auto index = static_cast<size_t>(code);
  return index < kNames.size() ? kNames[index] : kNames.back();
}

Errc errc_from_wire(uint16_t value) noexcept {
  return value < kNames.size() ? static_cast<Errc>(value) : Errc::unknown;
}

void scramble_error_messages(bool is_on) noexcept { scrambles_messages.store(is_on, std::memory_order_relaxed); }

struct Error::Body {
  std::string message;
  ErrorDetails details;
};

Error::Error(Errc code, std::string message) noexcept : Error(code, Reason{}, std::move(message)) {}

Error::Error(Errc code, Reason reason, std::string message, ErrorDetails details) noexcept
    : code_(code), reason_(reason) {
  if (scrambles_messages.load(std::memory_order_relaxed)) scramble(message);
  if (!message.empty() || details != ErrorDetails{})
    body_.reset(std::make_unique<Body>(std::move(message), details).release());
}

Error::Error(const Error& other) : code_(other.code_), reason_(other.reason_) {
  if (other.body_) body_.reset(std::make_unique<Body>(*other.body_).release());
}

void Error::Delete::operator()(const Body* body) const noexcept { delete body; }

ErrorDetails Error::details() const noexcept { return body_ ? body_->details : ErrorDetails{}; }

const std::string& Error::message() const noexcept {
  static const std::string kNone;
  return body_ ? body_->message : kNone;
}

std::string Error::to_string() const {
  std::string text(errc_name(code_));
  if (!message().empty()) text.append(": ").append(message());
  return text;
}

Error Error::with_context(std::string_view context) && {
  std::string text(context);
  if (!message().empty()) text.append(": ").append(message());
  return {code_, reason_, std::move(text), details()};
}

Error error_from_errno(int errno_value, std::string_view what) {
  std::string text(what);
  // Not strerror: that one isn't for threads.
  const char* description = strerrordesc_np(errno_value);
  text.append(": ").append(description != nullptr ? description : "unknown error " + std::to_string(errno_value));
  return Error(errc_from_errno(errno_value), std::move(text));
}

}  // namespace cairn
