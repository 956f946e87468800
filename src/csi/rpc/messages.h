// The messages of the CSI specification, and checks of their fields.
#pragma once

#include <fmt/core.h>

#include <string>
#include <string_view>

#include "base/status.h"
#include "csi/rpc/csi.pb.h"

namespace cairn::csi {

namespace v1 = ::csi::v1;
using TextMap = google::protobuf::Map<std::string, std::string>;

inline Result<void> require_field(std::string_view value, std::string_view field) {
  if (!value.empty()) return {};
  return Error(Errc::invalid_argument, fmt::format("the request has no {}", field));
}

}  // namespace cairn::csi
