// PolicyIndex: named policies by the resources that they can match. A request evaluates only those, however many its
// user has.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "access/policy.h"

namespace cairn::access {

class PolicyIndex {
 public:
  // Returns the policy's slot. Slots count from 0.
  size_t add(std::shared_ptr<const Policy> policy);
  size_t size() const { return policies_.size(); }
  // Decides as one policy with the statements of all whose slot is set. `slots` has size() elements.
  Policy::Verdict evaluate(const std::vector<bool>& slots, const Policy::Query& query) const;

 private:
  struct Hash : std::hash<std::string_view> {
    using is_transparent = void;
  };
  using SlotsByText = std::unordered_map<std::string, std::vector<size_t>, Hash, std::equal_to<>>;

  std::vector<std::shared_ptr<const Policy>> policies_;
  SlotsByText by_resource_;
  SlotsByText by_prefix_;
  std::vector<size_t> prefix_sizes_;  // ascending and distinct
};

// The named policies of one user, including those of its groups.
struct AttachedPolicies {
  std::shared_ptr<const PolicyIndex> index{};
  std::vector<bool> slots{};
  bool incomplete = false;  // One is missing. It may have had a Deny, so everything is denied.

  Policy::Verdict evaluate(const Policy::Query& query) const {
    return incomplete ? Policy::Verdict{.denied = true} : index->evaluate(slots, query);
  }
};

}  // namespace cairn::access
