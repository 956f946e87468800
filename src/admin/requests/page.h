// Page: the part of a list that a request's query asks for, within its principal's scope.
//
//   for (const auto& [name, item] : all) {
//     if (page.has_labels(item.labels) && page.take(name)) page.add(describe(item));
//   }
//   return page.answer("items");
//
// A cursor is the position of the last item of a page, so it stays valid whatever is created or deleted.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "admin/message.h"
#include "base/resource_labels.h"

namespace cairn::admin {

class Page {
 public:
  // What becomes of a query that has no parameter of a page. Most lists ignore it, and programs may rely on that.
  enum class OtherQuery : bool { ignore, check };

  // `filters`: the parameters that this list has beside limit, cursor, prefix and contains.
  static Result<Page> parse(const Request& request, std::initializer_list<std::string_view> filters = {},
                            OtherQuery other = OtherQuery::ignore);
  static bool is_requested(const Request& request);

  // None: the query does not have it.
  std::optional<std::string_view> filter(std::string_view name) const;
  // False if the query does not have it.
  Result<bool> flag(std::string_view name) const;
  bool passes(std::string_view name, std::string_view value) const { return filter(name).value_or(value) == value; }
  bool has_labels(const ResourceLabels& labels) const;

  // Whether the item is on this page. Call it for all items that pass the filters, in the order of their positions.
  bool take(std::string_view name, std::string_view position);
  bool take(std::string_view name) { return take(name, name); }
  // For items that may come in another order, which a list without parameters keeps.
  template <typename Item>
  void order(std::vector<Item>& items, std::string Item::* name) const {
    if (requested_) std::ranges::sort(items, std::less<>(), name);
  }

  // For an item that has been taken. Returns its place in the list.
  nlohmann::json& add(nlohmann::json item) { return items_.emplace_back(std::move(item)); }
  // Moves the added items into the response.
  nlohmann::json answer(const char* member);

 private:
  Result<void> set(const std::string& name, const std::string& value);

  nlohmann::json items_ = nlohmann::json::array();
  bool requested_ = false;
  std::string scope_;
  std::map<std::string, std::string, std::less<>> parameters_;
  std::vector<std::pair<std::string, std::optional<std::string>>> labels_;  // none: any value
  uint64_t room_ = UINT64_MAX;
  std::string after_;  // the cursor's position
  std::string last_;   // the position of the last item taken
  uint64_t total_ = 0;
  bool more_ = false;
};

}  // namespace cairn::admin
