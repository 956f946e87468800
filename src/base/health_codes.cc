#include "base/health_codes.h"

#include <utility>

namespace cairn::health_code {

Meaning meaning_of(std::string_view code) {
  static constexpr std::pair<std::string_view, Meaning> kMeanings[] = {
#define CAIRN_HEALTH_CODE(constant, name, unhealthy, loss, page) \
  {constant, {Unhealthy::unhealthy, DataLoss::loss, page}},
#include "base/health_codes.inc"
#undef CAIRN_HEALTH_CODE
  };
  for (const auto& [name, meaning] : kMeanings) {
    if (name == code) return meaning;
  }
  return {};
}

}  // namespace cairn::health_code
