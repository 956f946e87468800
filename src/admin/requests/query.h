// Query: the parameters of a route that has several.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <map>
#include <string>
#include <string_view>

#include "admin/message.h"

namespace cairn::admin {

class Query {
 public:
  // Errors: invalid_argument, for a parameter that is unknown, repeated or malformed.
  static Result<Query> parse(const Request& request, std::initializer_list<std::string_view> known);

  // Empty if it is missing.
  std::string text(std::string_view name) const;
  // From 0 to 2^63 - 1.
  Result<uint64_t> number(std::string_view name, uint64_t missing) const;

 private:
  std::map<std::string, std::string, std::less<>> values_;
};

}  // namespace cairn::admin
