// What `cairn oidc test` and `cairn health` say about providers.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/alarms.h"
#include "oidc/federation.h"

namespace cairn::oidc {

struct Step {
  std::string name;
  bool ok;
  std::string detail;
};

struct Probe {
  std::string token{};  // empty: that step is left out
  std::string redirect_uri{};
  int64_t now_unix_ns = 0;
};

// Asks the server afresh, and changes no user. The steps end with the first that fails.
Task<std::vector<Step>> test_provider(Federation::Source source, identity::CatalogPtr catalog, Probe probe);

// Keeps an alarm raised for each provider that fails on this reactor. One reactor `fetches_keys`, to keep them fresh.
Task<void> watch_providers(Federation* federation, Loop* loop, Alarms* alarms, bool fetches_keys, CancelToken cancel);

}  // namespace cairn::oidc
