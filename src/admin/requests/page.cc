#include "admin/requests/page.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <array>
#include <span>

#include "base/decimal.h"
#include "base/hex.h"
#include "base/typed_text.h"
#include "gateway/s3/uri.h"

namespace cairn::admin {
namespace {

constexpr std::array<std::string_view, 4> kPageParameters = {"limit", "cursor", "prefix", "contains"};
// Of all lists together, without "volume", which is older than pages.
constexpr std::array<std::string_view, 6> kPageFilters = {"group", "label", "pool", "target", "user", "brief"};

}  // namespace

bool Page::is_requested(const Request& request) {
  const auto parameters = s3::parse_query(request.query);
  return !parameters || std::ranges::any_of(*parameters, [](const auto& parameter) {
    // Also "labels" or "label[]", which are then refused: the whole list must not pass for a filtered one.
    const auto resembles = [&parameter](std::string_view name) { return parameter.first.starts_with(name); };
    return std::ranges::any_of(kPageParameters, resembles) || std::ranges::any_of(kPageFilters, resembles);
  });
}

Result<Page> Page::parse(const Request& request, std::initializer_list<std::string_view> filters, OtherQuery other) {
  Page page;
  if (request.principal) page.scope_ = request.principal->scope;
  page.requested_ = is_requested(request);
  if (!page.requested_ && other == OtherQuery::ignore) return page;
  const auto parameters = s3::parse_query(request.query);
  if (!parameters) return Error(Errc::invalid_argument, "the query contains a malformed percent-encoding");
  std::vector<std::string_view> known(kPageParameters.begin(), kPageParameters.end());
  known.insert(known.end(), filters);
  for (const auto& [name, value] : *parameters) {
    if (std::ranges::count(known, name) == 0) {
      return Error(Errc::invalid_argument,
                   fmt::format("unknown query parameter '{}'; valid parameters: {}", name, fmt::join(known, ", ")));
    }
    TRY(page.set(name, value));
  }
  return page;
}

Result<void> Page::set(const std::string& name, const std::string& value) {
  if (name == "label") {
    const size_t equals = value.find('=');
    if (value.empty() || equals == 0) return Error(Errc::invalid_argument, "'label' must be NAME or NAME=VALUE");
    labels_.emplace_back(value.substr(0, equals),
                         equals == std::string::npos ? std::nullopt : std::optional(value.substr(equals + 1)));
    return {};
  }
  if (!parameters_.emplace(name, value).second) {
    return Error(Errc::invalid_argument, fmt::format("the query parameter '{}' is given twice", name));
  }
  if (name == "limit") {
    room_ = parse_decimal(value).value_or(0);
    if (room_ == 0) return Error(Errc::invalid_argument, "'limit' must be a positive integer");
  } else if (name == "cursor") {
    after_.resize(value.size() / 2);
    if (!from_hex(value, std::as_writable_bytes(std::span(after_))))
      return Error(Errc::invalid_argument, "'cursor' must be the 'next_cursor' of the previous page");
  }
  return {};
}

std::optional<std::string_view> Page::filter(std::string_view name) const {
  const auto found = parameters_.find(name);
  if (found == parameters_.end()) return std::nullopt;
  return found->second;
}

Result<bool> Page::flag(std::string_view name) const {
  const std::string value = lower_case(filter(name).value_or("false"));
  if (value == "true" || value == "1" || value.empty()) return true;
  if (value == "false" || value == "0") return false;
  return Error(Errc::invalid_argument, fmt::format("'{}' must be true or false", name));
}

bool Page::has_labels(const ResourceLabels& labels) const {
  return std::ranges::all_of(labels_, [&](const auto& wanted) {
    const auto found = labels.find(wanted.first);
    return found != labels.end() && (!wanted.second || *wanted.second == found->second);
  });
}

bool Page::take(std::string_view name, std::string_view position) {
  if (!name.starts_with(scope_) || !name.starts_with(filter("prefix").value_or("")) ||
      !name.contains(filter("contains").value_or(""))) {
    return false;
  }
  ++total_;
  if (!after_.empty() && position <= after_) return false;
  if (room_ == 0) {
    more_ = true;
    return false;
  }
  --room_;
  last_ = position;
  return true;
}

nlohmann::json Page::answer(const char* member) {
  nlohmann::json body = nlohmann::json::object();
  body[member] = std::move(items_);
  if (requested_) {
    body["total"] = total_;
    body["next_cursor"] = more_ ? nlohmann::json(to_hex(std::as_bytes(std::span(last_)))) : nlohmann::json();
  }
  return body;
}

}  // namespace cairn::admin
