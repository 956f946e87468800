// Pattern: a text of a policy, with the wildcards * and ? and the variable ${aws:username}.
#pragma once

#include <string>
#include <string_view>

#include "base/status.h"

namespace cairn::access {

class Pattern {
 public:
  struct Options {
    bool wildcards = true;
    bool ignore_case = false;
  };
  // ${*}, ${?} and ${$} stand for those characters. Errors: invalid_argument, for any other variable.
  static Result<Pattern> parse(std::string_view text, Options options);

  // A pattern that names the user matches nothing for an anonymous request.
  bool matches(std::string_view text, std::string_view user = {}) const;
  // The bytes before the first wildcard or variable.
  std::string literal_prefix() const;
  bool is_literal() const { return literal_prefix().size() == symbols_.size(); }

 private:
  // Bytes as they are; wildcards and the variable are values above 255.
  std::u16string symbols_;
  bool ignore_case_ = false;
  bool has_user_ = false;
};

std::string ascii_lower(std::string_view text);

}  // namespace cairn::access
