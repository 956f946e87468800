#include "access/policy_index.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

namespace cairn::access {
namespace {

struct FactsOfNothing final : Facts {
  std::vector<std::string> values(std::string_view /*key*/) const override { return {}; }
};

TEST(PolicyIndex, EachPairOfPoliciesDecidesAsItsStatementsDo) {
  std::vector<std::shared_ptr<const Policy>> policies;
  PolicyIndex index;
  for (const char* effect : {"Allow", "Deny"}) {
    for (const char* member : {"Resource", "NotResource"}) {
      for (const char* pattern : {"*", "b", "b*", "b/*", "b/k", "b/?", "*/k", "b/${aws:username}/*", "b/${*}"}) {
        const std::string text =
            fmt::format(R"({{"Statement": {{"Effect": "{}", "Action": "s3:*", "{}": "arn:aws:s3:::{}"}}}})", effect,
                        member, pattern);
        policies.push_back(std::make_shared<Policy>(Policy::parse(text, Policy::Kind::identity).value()));
        index.add(policies.back());
      }
    }
  }
  const FactsOfNothing facts;
  for (const char* resource : {"", "b", "bb", "b/k", "b/kk", "c/k", "b/ann/x", "b/*"}) {
    const Policy::Query query{"ann", Action::get_object, resource, facts};
    for (size_t first = 0; first < index.size(); ++first) {
      for (size_t second = first; second < index.size(); ++second) {
        std::vector<bool> slots(index.size());
        slots[first] = slots[second] = true;
        const Policy::Verdict a = policies[first]->evaluate(query);
        const Policy::Verdict b = policies[second]->evaluate(query);
        const Policy::Verdict both = index.evaluate(slots, query);
        ASSERT_EQ(both.denied, a.denied || b.denied) << resource << " " << first << " " << second;
        ASSERT_EQ(both.allowed, !both.denied && (a.allowed || b.allowed)) << resource << " " << first << " " << second;
      }
    }
  }
}

}  // namespace
}  // namespace cairn::access
