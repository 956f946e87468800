#include "base/reason.h"

namespace cairn {

std::string_view reason_name(Reason reason) noexcept {
  switch (reason) {
#define CAIRN_REASON(name, number) \
  case Reason::name:               \
    return #name;
#include "base/reasons.inc"
#undef CAIRN_REASON
    default:
      return {};
  }
}

}  // namespace cairn
