// Swift's ACLs: X-Container-Read and X-Container-Write, and X-Account-Access-Control.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "access/action.h"
#include "base/status.h"

namespace cairn::access {

class ContainerAcl {
 public:
  // A comma-separated list of names, ".r:HOST" and ".rlistings". Errors: invalid_argument.
  static Result<ContainerAcl> parse(std::string_view text, bool for_writing);

  // In the normal form, as it is stored and shown.
  const std::string& text() const { return text_; }
  bool names_any(std::span<const std::string> groups) const;
  // `referer`: the request's header, which may be empty.
  bool allows_referer(std::string_view referer) const;
  bool allows_listings() const { return listings_; }
  bool is_public() const;

 private:
  std::string text_;
  std::vector<std::string> names_;
  std::vector<std::string> referers_;  // "*", a host or ".domain"; "-" before it denies. The last match counts.
  bool listings_ = false;
};

class AccountAcl {
 public:
  // A JSON object with the lists "admin", "read-write" and "read-only". Errors: invalid_argument.
  static Result<AccountAcl> parse(std::string_view text);

  // In the normal form; empty without any list.
  const std::string& text() const { return text_; }
  AccountLevel level_of(std::span<const std::string> groups) const;

 private:
  std::string text_;
  std::vector<std::pair<std::string, AccountLevel>> entries_;
};

// An ACL in its normal form, without the entries "USER" and "USER:KEY". None: it has no such entry.
std::optional<std::string> container_acl_without(std::string_view text, std::string_view user);
std::optional<std::string> account_acl_without(std::string_view text, std::string_view user);

}  // namespace cairn::access
