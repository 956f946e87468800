#include "access/swift_acl.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "access/pattern.h"
#include "access/strict_json.h"

namespace cairn::access {
namespace {

std::string_view without_blanks(std::string_view text) {
  const size_t first = text.find_first_not_of(" \t");
  return first == std::string_view::npos ? "" : text.substr(first, text.find_last_not_of(" \t") - first + 1);
}

Result<std::string> referer_of(std::string_view entry, bool for_writing) {
  const size_t colon = entry.find(':');
  const std::string_view kind = without_blanks(entry.substr(0, colon));
  if (kind != ".r" && kind != ".ref" && kind != ".referer" && kind != ".referrer") {
    return Error(Errc::invalid_argument, fmt::format("Unknown designator '{}' in the ACL", kind));
  }
  if (for_writing) return Error(Errc::invalid_argument, fmt::format("A write ACL can't have a referrer: '{}'", entry));
  std::string_view host = without_blanks(entry.substr(colon + 1));
  const bool denies = host.starts_with('-');
  if (denies) host = without_blanks(host.substr(1));
  if (host != "*" && host.starts_with('*')) host = without_blanks(host.substr(1));
  // A second "-" or "*" would mean something else when the normal form is parsed again.
  if (host.empty() || host == "." || host.starts_with('-') || (host != "*" && host.starts_with('*')))
    return Error(Errc::invalid_argument, fmt::format("'{}' names no host", entry));
  return fmt::format("{}{}", denies ? "-" : "", host);
}

std::string host_of_url(std::string_view url) {
  const size_t scheme = url.find("//");
  if (scheme == std::string_view::npos) return {};
  url.remove_prefix(scheme + 2);
  url = url.substr(0, url.find_first_of("/?#"));
  url.remove_prefix(url.rfind('@') + 1);
  return ascii_lower(url.substr(0, url.find(':')));
}

bool is_entry_of(std::string_view entry, std::string_view user) { return entry.substr(0, entry.find(':')) == user; }

}  // namespace

Result<ContainerAcl> ContainerAcl::parse(std::string_view text, bool for_writing) {
  ContainerAcl acl;
  for (const auto item : std::views::split(text, ',')) {
    std::string entry(without_blanks(std::string_view(item)));
    if (entry.empty()) continue;
    if (entry == ".rlistings") {
      acl.listings_ = true;
    } else if (entry.starts_with('.') && entry.contains(':')) {
      TRY(const std::string referer, referer_of(entry, for_writing));
      acl.referers_.push_back(ascii_lower(referer));
      entry = ".r:" + referer;
    } else {
      acl.names_.push_back(entry);
    }
    acl.text_.append(acl.text_.empty() ? "" : ",").append(entry);
  }
  return acl;
}

bool ContainerAcl::names_any(std::span<const std::string> groups) const {
  return std::ranges::find_first_of(names_, groups) != names_.end();
}

bool ContainerAcl::allows_referer(std::string_view referer) const {
  const std::string host = host_of_url(referer);
  bool allowed = false;
  for (std::string_view entry : referers_) {
    const bool denies = entry.starts_with('-');
    if (denies) entry.remove_prefix(1);
    if (entry == "*" || entry == host || (entry.starts_with('.') && host.ends_with(entry))) allowed = !denies;
  }
  return allowed;
}

// Anyone can send any Referer header.
bool ContainerAcl::is_public() const {
  return std::ranges::count(names_, "*:*") > 0 ||
         std::ranges::any_of(referers_, [](const std::string& entry) { return !entry.starts_with('-'); });
}

Result<AccountAcl> AccountAcl::parse(std::string_view text) {
  AccountAcl acl;
  if (text.empty()) return acl;
  TRY(const nlohmann::json lists, parse_strict_json(text, 2));
  const Error invalid(Errc::invalid_argument,
                      "an account ACL is a JSON object with the lists of names admin, read-write and read-only");
  if (!lists.is_object()) return invalid;
  for (const auto& [name, list] : lists.items()) {
    const AccountLevel level = name == "admin"        ? AccountLevel::admin
                               : name == "read-write" ? AccountLevel::read_write
                               : name == "read-only"  ? AccountLevel::read_only
                                                      : AccountLevel::none;
    if (level == AccountLevel::none || !list.is_array()) return invalid;
    for (const nlohmann::json& entry : list) {
      if (!entry.is_string()) return invalid;
      acl.entries_.emplace_back(entry.get<std::string>(), level);
    }
  }
  if (!lists.empty()) acl.text_ = lists.dump(-1, ' ', true);
  return acl;
}

AccountLevel AccountAcl::level_of(std::span<const std::string> groups) const {
  AccountLevel best = AccountLevel::none;
  for (const auto& [name, level] : entries_) {
    if (std::ranges::count(groups, name) > 0) best = std::max(best, level);
  }
  return best;
}

std::optional<std::string> container_acl_without(std::string_view text, std::string_view user) {
  std::string rest;
  bool found = false;
  for (const auto item : std::views::split(text, ',')) {
    const std::string_view entry = without_blanks(std::string_view(item));
    found = found || is_entry_of(entry, user);
    if (!is_entry_of(entry, user)) rest.append(rest.empty() ? "" : ",").append(entry);
  }
  return found ? std::optional(rest) : std::nullopt;
}

std::optional<std::string> account_acl_without(std::string_view text, std::string_view user) {
  nlohmann::json lists = nlohmann::json::parse(text, nullptr, false);
  if (!lists.is_object()) return std::nullopt;
  const auto is_own = [&](const nlohmann::json& entry) { return is_entry_of(entry.get<std::string>(), user); };
  size_t erased = 0;
  for (nlohmann::json& list : lists) erased += std::erase_if(list.get_ref<nlohmann::json::array_t&>(), is_own);
  return erased > 0 ? std::optional(lists.dump(-1, ' ', true)) : std::nullopt;
}

}  // namespace cairn::access
