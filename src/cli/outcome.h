// How a command ends: its exit code, and for people a sentence.
#pragma once

#include <expected>
#include <string>
#include <string_view>
#include <utility>

#include "base/reason.h"
#include "base/status.h"

namespace cairn::cli {

// Part of the interface; documented in cairn(1).
enum class Exit : int {
  ok = 0,
  error = 1,         // the node answered with an error, or something local failed
  usage = 2,         // wrong arguments
  unreachable = 3,   // no node answers at the endpoint
  not_found = 4,     // no such bucket, key, ...
  conflict = 5,      // exists already, or isn't empty
  unauthorized = 6,  // the token is missing or wrong
};

struct Failure {
  Exit exit = Exit::error;
  std::string code;       // the API's error code, such as "not_found"
  std::string message;    // one sentence, with the cure where there is one
  bool rendered = false;  // the message is a command's whole output, already safe for a terminal
  std::string reason{};   // the API's, if it names one
  std::string cause{};    // of an unreachable node: the message without its advice on this program's options

  bool is_because(Reason why) const { return reason == reason_name(why); }

  // So a function returns it as it would an Error, and TRY hands it on.
  template <typename T>
  operator std::expected<T, Failure>() const {  // NOLINT(google-explicit-constructor)
    return std::expected<T, Failure>(std::unexpect, *this);
  }
};

// What a command prints, or why it has failed.
using Printed = std::expected<std::string, Failure>;

inline Failure wrong_usage(std::string message) { return {Exit::usage, "invalid_argument", std::move(message)}; }

}  // namespace cairn::cli
