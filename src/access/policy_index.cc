#include "access/policy_index.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace cairn::access {

size_t PolicyIndex::add(std::shared_ptr<const Policy> policy) {
  const size_t slot = policies_.size();
  const auto enter = [&](const std::string& text, bool is_prefix) {
    std::vector<size_t>& slots = (is_prefix ? by_prefix_ : by_resource_)[text];
    if (slots.empty() || slots.back() != slot) slots.push_back(slot);
    if (is_prefix && !std::ranges::binary_search(prefix_sizes_, text.size()))
      prefix_sizes_.insert(std::ranges::lower_bound(prefix_sizes_, text.size()), text.size());
  };
  for (const Statement& statement : policy->statements()) {
    if (statement.not_resource) {
      enter("", true);
    } else {
      for (const Pattern& resource : statement.resources) enter(resource.literal_prefix(), !resource.is_literal());
    }
  }
  policies_.push_back(std::move(policy));
  return slot;
}

Policy::Verdict PolicyIndex::evaluate(const std::vector<bool>& slots, const Policy::Query& query) const {
  ASSERT(slots.size() == policies_.size());
  Policy::Verdict all;
  const auto visit = [&](const SlotsByText& table, std::string_view text) {
    const auto found = table.find(text);
    if (found == table.end()) return;
    for (const size_t slot : found->second) {
      if (!slots[slot]) continue;
      const Policy::Verdict one = policies_[slot]->evaluate(query);
      all.denied = all.denied || one.denied;
      all.allowed = all.allowed || one.allowed;
    }
  };
  visit(by_resource_, query.resource);
  for (const size_t length : prefix_sizes_) {
    if (length > query.resource.size()) break;
    visit(by_prefix_, query.resource.substr(0, length));
  }
  return all.denied ? Policy::Verdict{.denied = true} : all;
}

}  // namespace cairn::access
