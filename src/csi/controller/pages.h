// Pages of CSI's lists. A token is the last ID of its page, so it stays valid when that item is deleted.
#pragma once

#include <iterator>
#include <map>
#include <string>
#include <string_view>

#include "base/status.h"

namespace cairn::csi {

// `add` gets each item of the page. Returns the next token. Errors: busy, which is CSI's code for an invalid token.
template <typename Request, typename Item, typename Add>
Result<std::string> take_page(const Request& request, const std::map<std::string, Item>& by_id, Add add) {
  constexpr std::string_view kTokenPrefix = "after:";
  const std::string& token = request.starting_token();
  if (request.max_entries() < 0) return Error(Errc::invalid_argument, "max_entries can't be negative");
  if (!token.empty() && !token.starts_with(kTokenPrefix))
    return Error(Errc::busy, "starting_token is not the next_token of a page: list again from the start");
  auto at = token.empty() ? by_id.begin() : by_id.upper_bound(token.substr(kTokenPrefix.size()));
  for (int count = 0; at != by_id.end(); ++at, ++count) {
    if (count > 0 && count == request.max_entries()) return std::string(kTokenPrefix) + std::prev(at)->first;
    add(at->second);
  }
  return std::string();
}

}  // namespace cairn::csi
