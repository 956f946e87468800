#include "upgrade/old_texts.h"

#include <charconv>
#include <cstdint>
#include <optional>
#include <string_view>

#include "base/reason.h"

namespace cairn::upgrade {
namespace {

struct OldText {
  Errc code;
  std::string_view part;
  Reason reason;
};

constexpr OldText kOldTexts[] = {
    {Errc::busy, "the disk is overloaded", Reason::overloaded},
    {Errc::busy, "waiting for credits", Reason::queue_full},
    {Errc::busy, "no memory for the request's payload", Reason::queue_full},
    {Errc::busy, "are already running", Reason::queue_full},
    {Errc::busy, "are already queued", Reason::queue_full},
    {Errc::busy, "are already waiting", Reason::queue_full},
    {Errc::busy, "another gateway writes the same blocks", Reason::late_write},
    {Errc::no_space, "the shard is full, and data is being moved to others", Reason::room_expected},
    {Errc::no_space, "metadata store", Reason::metadata_full},
    {Errc::no_space, "data directory", Reason::metadata_full},
    {Errc::unauthenticated, "client key was removed", Reason::client_key_revoked},
    {Errc::unauthenticated, "client key has expired", Reason::client_key_revoked},
    {Errc::closed, "the server has forgotten whether it executed", Reason::outcome_forgotten},
};

bool take_labelled(std::string_view& text, std::string_view label, uint64_t& value) {
  if (!text.starts_with(label)) return false;
  const auto [end, error] = std::from_chars(text.begin() + label.size(), text.end(), value);
  text = {end, text.end()};
  return error == std::errc();
}

// "... [leader 2, term 5, index 900]"
std::optional<ErrorDetails> leader_named_by(std::string_view text) {
  constexpr std::string_view kBegin = " [leader ";
  const size_t begin = text.rfind(kBegin);
  if (begin == std::string_view::npos) return std::nullopt;
  text.remove_prefix(begin);
  ErrorDetails hint{};
  const bool is_whole = take_labelled(text, kBegin, hint[0]) && take_labelled(text, ", term ", hint[1]) &&
                        take_labelled(text, ", index ", hint[2]) && text == "]";
  return is_whole ? std::optional(hint) : std::nullopt;
}

}  // namespace

Error infer_reason(const Error& error) {
  const Errc code = error.code();
  std::string_view text = error.message();
  for (const OldText& old : kOldTexts) {
    if (code == old.code && text.contains(old.part)) return {code, old.reason, error.message()};
  }
  if (code == Errc::unavailable) {
    if (const auto hint = leader_named_by(text)) return {code, Reason::leader_hint, error.message(), *hint};
  }
  if (uint64_t at = 0; code == Errc::condition_failed && take_labelled(text, "", at) && text.empty())
    return {code, Reason::mismatch, error.message(), {at}};
  return error;
}

}  // namespace cairn::upgrade
