// What gateways in processes of their own and the node that keeps the volumes' catalog say to each other.
// docs/srpc/wire-format.md has the frame around it; texts and bytes are those of gateway_wire.h.
//
//   method           request: struct | data          reply: struct      | data
//   gateway_number   id                              number             | the cluster map
//   gateway_join     id, client | a gateway          None
//   gateway_next     the last step, how it ended | what it brought       a step | what it is about
//   gateway_reserve  None | a reservation            None
//   gateway_family   volume, relative                None
//   gateway_leave    None                            None
//
// A gateway joins, and then asks for one step after the other: gateway_next answers the last one and waits for the
// next. While a step takes long, it says so now and then, which is answered at once. Who it is, is told by the id of
// the client that calls; `client` is the name by which it reaches the volumes' data (srpc::limited_client). Both are
// others after each join. Errors: not_found: it isn't joined (any more).
#pragma once

#include <string_view>

#include "base/endian.h"
#include "base/id.h"
#include "srpc/message.h"

namespace cairn::block::methods {

template <uint16_t kNumber, typename RequestStruct, typename ReplyStruct = srpc::None>
struct Signature {
  static constexpr srpc::MethodId kId{kNumber};
  using Request = RequestStruct;
  using Reply = ReplyStruct;
};

struct GatewayId {
  Id128 id;
};
struct GatewayNumberReply {
  Le16 number;
};
struct GatewayNumber : Signature<0x0601, GatewayId, GatewayNumberReply> {
  static constexpr std::string_view kName = "gateway_number";
  static constexpr bool kIdempotent = true;
};

struct GatewayJoinRequest {
  Id128 id;
  Id128 client;
  uint8_t anew = 0;  // it has no hosts from before
};
struct GatewayJoin : Signature<0x0602, GatewayJoinRequest> {
  static constexpr std::string_view kName = "gateway_join";
};

enum class StepKind : uint8_t { none, pause, resume, apply, activity };

struct GatewayNextRequest {
  Le64 done;   // the last step that has ended; 0: none yet
  Le64 begun;  // the one that takes its time; 0: none
  Le16 status;
};
struct GatewayNextReply {
  Le64 step;
  uint8_t kind = 0;
  uint8_t reserved[3] = {};
  Le32 milliseconds;  // that it may take
};
struct GatewayNext : Signature<0x0603, GatewayNextRequest, GatewayNextReply> {
  static constexpr std::string_view kName = "gateway_next";
  static constexpr bool kIdempotent = true;
};

struct GatewayReserve : Signature<0x0604, srpc::None> {
  static constexpr std::string_view kName = "gateway_reserve";
  static constexpr bool kSequenced = true;
};

struct GatewayFamilyRequest {
  Id128 volume;
  Id128 relative;
};
// CatalogKeeper::join_family.
struct GatewayFamily : Signature<0x0606, GatewayFamilyRequest> {
  static constexpr std::string_view kName = "gateway_family";
  static constexpr bool kIdempotent = true;
};

// It has ended all that its hosts wanted.
struct GatewayLeave : Signature<0x0605, srpc::None> {
  static constexpr std::string_view kName = "gateway_leave";
};

}  // namespace cairn::block::methods
