// What the gateways of a cluster say to the volume manager and to the nodes, always at poll group 0. Data is encoded as
// in gateway_wire.h, and steps are those of gateway_methods.h.
//
//   method           to         request: struct | data                    reply: struct | data
//   volumes_lease    any node   client name, lease in the node's clock    the node's clock, map epoch
//   volumes_map      any node   None                                      None | the cluster map
//   volumes_join     manager    epoch, session, identity | a gateway      None
//   volumes_next     manager    session, the last step | its result       a step | its subject
//   volumes_reserve  manager    session, command id | a reservation       None
//   volumes_family   manager    volume, relative                          None
//   volumes_leave    manager    session                                   None
//   volumes_admin    manager    None | an admin request                   None | its response
//
// Errc::unavailable: the node isn't the manager, or the session has been revoked. The roster tells which.
#pragma once

#include <string_view>

#include "base/endian.h"
#include "base/id.h"
#include "block/gateways/gateway_methods.h"
#include "srpc/message.h"

namespace cairn::block::methods {

struct VolumesLeaseRequest {
  Id128 client;       // srpc::leased_client; zero: it only asks for the clock
  Id128 incarnation;  // of the node, whose clock is meant
  Le64 until_ns;
};
struct VolumesLeaseReply {
  Id128 incarnation;
  Le64 now_ns;
  Le64 map_epoch;
};
struct VolumesLease : Signature<0x0610, VolumesLeaseRequest, VolumesLeaseReply> {
  static constexpr std::string_view kName = "volumes_lease";
  static constexpr bool kIdempotent = true;
};

struct VolumesMap : Signature<0x0611, srpc::None> {
  static constexpr std::string_view kName = "volumes_map";
  static constexpr bool kIdempotent = true;
};

struct WireSession {
  Id128 process;
  Le64 sequence;
  Le16 gateway;
};

struct VolumesJoinRequest {
  WireSession session;
  Le64 epoch;
  Id128 identity;        // to which the gateway's number belongs
  uint8_t resumes = 0;   // the session is in the roster, from an earlier manager
  uint8_t survivor = 0;  // it is a node that has served volumes since it started
};
struct VolumesJoin : Signature<0x0612, VolumesJoinRequest> {
  static constexpr std::string_view kName = "volumes_join";
};

struct VolumesNextRequest {
  WireSession session;
  Le64 epoch;
  GatewayNextRequest last;
};
struct VolumesNext : Signature<0x0613, VolumesNextRequest, GatewayNextReply> {
  static constexpr std::string_view kName = "volumes_next";
  static constexpr bool kIdempotent = true;
};

// A gateway has one command in flight, and repeats it under the same id until it has a definite answer.
struct VolumesReserveRequest {
  WireSession session;
  Id128 command;
  Le64 attempt;  // grows with every call, so that a delayed one can be refused
};
struct VolumesReserve : Signature<0x0614, VolumesReserveRequest> {
  static constexpr std::string_view kName = "volumes_reserve";
};

struct VolumesFamily : Signature<0x0615, GatewayFamilyRequest> {
  static constexpr std::string_view kName = "volumes_family";
  static constexpr bool kIdempotent = true;
};

// None of the session's writes is in flight, and it will start no more.
struct VolumesLeave : Signature<0x0616, WireSession> {
  static constexpr std::string_view kName = "volumes_leave";
};

// The bytes are the admin API's own.
struct VolumesAdmin : Signature<0x0617, srpc::None> {
  static constexpr std::string_view kName = "volumes_admin";
};

}  // namespace cairn::block::methods
