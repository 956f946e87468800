// Policy: a document in AWS's policy language, parsed once and evaluated for each request.
#pragma once

#include <bitset>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "access/action.h"
#include "access/condition.h"
#include "access/pattern.h"
#include "base/status.h"

namespace cairn::access {

inline constexpr size_t kMaxPolicyBytes = 20 * 1024;

struct Statement {
  bool allows = false;
  bool everyone = false;           // "Principal": "*", or a user's own policy
  std::vector<std::string> users;  // otherwise
  bool not_principal = false;
  std::bitset<kActions> actions;
  std::vector<Pattern> resources;  // "bucket", "bucket/key" or ":role/name"
  bool not_resource = false;
  std::vector<Pattern> roles;        // the resources that were written as roles
  std::vector<std::string> buckets;  // that the resources name without a wildcard
  std::vector<Condition> conditions;

  bool is_public() const;
};

class Policy {
 public:
  // Statements of a bucket's policy name a principal; those of a user's or a session's must not.
  enum class Kind : uint8_t { bucket, identity };
  // Errors: invalid_argument, with the statement and the reason. Nothing in a document is ignored.
  static Result<Policy> parse(std::string_view text, Kind kind);

  struct Query {
    std::string_view user;  // empty: anonymous
    Action action;
    std::string_view resource;
    const Facts& facts;
  };
  struct Verdict {
    bool denied = false;
    bool allowed_by_name = false;  // by a statement that names the user
    bool allowed = false;
  };
  Verdict evaluate(const Query& query) const;
  // Whether a statement allows something to anyone from anywhere.
  bool is_public() const;
  // Refuses a bucket's policy with a resource in another bucket, where it would have no effect.
  Result<void> check_is_about(std::string_view bucket) const;
  // In the order of the document.
  const std::vector<Statement>& statements() const { return statements_; }

 private:
  std::vector<Statement> statements_;
};

}  // namespace cairn::access
