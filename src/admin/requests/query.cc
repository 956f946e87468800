#include "admin/requests/query.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "base/decimal.h"
#include "gateway/s3/uri.h"

namespace cairn::admin {

Result<Query> Query::parse(const Request& request, std::initializer_list<std::string_view> known) {
  const auto parameters = s3::parse_query(request.query);
  if (!parameters) return Error(Errc::invalid_argument, "the query contains a malformed percent-encoding");
  Query query;
  for (const auto& [name, value] : *parameters) {
    if (std::ranges::count(known, name) == 0) {
      return Error(Errc::invalid_argument,
                   fmt::format("unknown query parameter '{}'; valid parameters: {}", name, fmt::join(known, ", ")));
    }
    if (!query.values_.emplace(name, value).second)
      return Error(Errc::invalid_argument, fmt::format("query parameter '{}' is given twice", name));
  }
  return query;
}

std::string Query::text(std::string_view name) const {
  const auto found = values_.find(name);
  return found == values_.end() ? "" : found->second;
}

Result<uint64_t> Query::number(std::string_view name, uint64_t missing) const {
  if (!values_.contains(name)) return missing;
  const int64_t value = parse_decimal<int64_t>(text(name)).value_or(-1);
  if (value < 0) return Error(Errc::invalid_argument, fmt::format("'{}' must be a non-negative integer", name));
  return static_cast<uint64_t>(value);
}

}  // namespace cairn::admin
