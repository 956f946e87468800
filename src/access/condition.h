// Condition: one operator, one key and its values, from a statement's "Condition".
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "access/pattern.h"
#include "base/status.h"
#include "reactor/network.h"

namespace cairn::access {

// What conditions can ask about a request. Looked up on demand, so a request pays only for what a policy uses.
class Facts {
 public:
  virtual ~Facts() = default;
  // `key` is in lower case, but for the name of a tag behind "/". Empty: the request has no such key.
  virtual std::vector<std::string> values(std::string_view key) const = 0;
};

class Condition {
 public:
  // Errors: invalid_argument, also for a key that no request has: a Deny with a misspelt key would never apply.
  static Result<Condition> parse(std::string_view operator_name, std::string_view key,
                                 const std::vector<std::string>& values);

  bool holds(const Facts& facts, std::string_view user) const;
  // Whether it confines a statement to given users or networks, so that the statement isn't public.
  bool confines() const { return confines_; }

  enum class Type : uint8_t { text, number, date, address, null };
  struct Operator;

 private:
  enum class Quantifier : uint8_t { none, any, all };
  Result<void> add_value(const std::string& value);
  bool matches(const std::string& value, std::string_view user) const;

  const Operator* operator_ = nullptr;
  Quantifier quantifier_ = Quantifier::none;
  bool if_exists_ = false;
  bool confines_ = false;
  std::string key_;
  std::vector<Pattern> patterns_;
  std::vector<int64_t> numbers_;  // also dates, in seconds
  std::vector<Network> networks_;
};

}  // namespace cairn::access
