// Listings of accounts and containers: their parameters, and their three formats.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "gateway/swift/call.h"

namespace cairn::swift {

// The one of `offered` that an Accept header likes best; the first, without a header.
std::optional<std::string_view> best_type(std::string_view accept, std::span<const std::string_view> offered);

struct ListingRequest {
  object::ListQuery query{};
  std::string_view type{};
  // With the parameter "path": the query's common prefixes are left out, and objects that end with "/" are listed.
  bool by_path = false;
};
// `only_json`: of versions. Errors: 400, 406, 412.
Outcome<ListingRequest> parse_listing(const Call& call, bool only_json = false);

struct ListingEntry {
  struct Field {
    std::string_view name;
    std::string value;
    bool is_text = true;  // otherwise a JSON literal
    bool in_xml = true;
  };
  std::string name;
  std::vector<Field> fields{};  // none: a common prefix
};
// `kind`: "account" or "container".
Answer send_listing(Call& call, const ListingRequest& request, std::string_view kind, std::string_view name,
                    const std::vector<ListingEntry>& entries);

}  // namespace cairn::swift
