// GivenFacts: the facts of a request as a test lists them.
#pragma once

#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "access/condition.h"

namespace cairn::access::testing {

class GivenFacts final : public Facts {
 public:
  using Fact = std::pair<std::string, std::string>;

  GivenFacts() = default;
  // A key that is given several times has several values.
  GivenFacts(std::initializer_list<Fact> facts) : facts_(facts) {}

  void add(std::string key, std::string value) { facts_.emplace_back(std::move(key), std::move(value)); }

  std::vector<std::string> values(std::string_view key) const override {
    std::vector<std::string> found;
    for (const auto& [name, value] : facts_) {
      if (name == key) found.push_back(value);
    }
    return found;
  }

 private:
  std::vector<Fact> facts_;
};

}  // namespace cairn::access::testing
