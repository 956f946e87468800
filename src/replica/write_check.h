// A block gateway's question before it sends a write that its host may have repeated on another path
// (docs/design/volumes.md).
#pragma once

#include <string_view>

#include "replica/methods.h"

namespace cairn::replica::methods {

struct WriteCheckRequest {
  Le32 group;
  Id128 chunk;
  Le32 offset;
  Le32 length;
  Le32 period_ms;  // ends when the request arrives
  Le64 term;       // for which the write will be sent; ignored by a single replica
};
static_assert(sizeof(WriteCheckRequest) == 40);

// Succeeds if this replica has led the group for the whole period, and no other gateway has written the range in it.
// Errors: condition_failed, and those of chunk_write.
struct WriteCheck {
  static constexpr srpc::MethodId kId{0x010e};
  static constexpr std::string_view kName = "write_check";
  using Request = WriteCheckRequest;
  using Reply = srpc::None;
};

}  // namespace cairn::replica::methods
