// The SRPC methods by which nodes form and watch a cluster. All are served by poll group 0.
//
//   method           request: struct | data    reply: struct | data
//   cluster_ping     epoch | an update         node, epoch, time | an update
//   cluster_report   None                      None | a NodeReport; a small one is the tail
//   cluster_join     expiry, nonce, proof      None | the cluster's secrets, encrypted
//
// An update (control::MapHistory) goes to the side with the older map.
#pragma once

#include <string_view>

#include "base/endian.h"
#include "base/id.h"
#include "base/sha256.h"
#include "srpc/message.h"

namespace cairn::cluster::methods {

struct PingRequest {
  Le64 epoch;
};
struct PingReply {
  Id128 node;
  Le64 epoch;
  Le64 unix_ns;
};
static_assert(sizeof(PingRequest) == 8 && sizeof(PingReply) == 32);
struct Ping {
  static constexpr srpc::MethodId kId{0x0701};
  static constexpr std::string_view kName = "cluster_ping";
  using Request = PingRequest;
  using Reply = PingReply;
};

struct Report {
  static constexpr srpc::MethodId kId{0x0702};
  static constexpr std::string_view kName = "cluster_report";
  using Request = srpc::None;
  using Reply = srpc::None;
};

struct JoinRequest {
  Le64 expires_unix_s;
  Id128 nonce;
  Sha256 proof{};
};
static_assert(sizeof(JoinRequest) == 56);
// The tail of a request from a member that only needs the current secrets.
inline constexpr std::string_view kRenewTail = "renew";
// The only method that the guest key opens.
struct Join {
  static constexpr srpc::MethodId kId{0x0703};
  static constexpr std::string_view kName = "cluster_join";
  using Request = JoinRequest;
  using Reply = srpc::None;
};

// JournalMarks in both directions, as the tail or as data (recovery/witness.h).
struct Marks {
  static constexpr srpc::MethodId kId{0x0710};
  static constexpr std::string_view kName = "cluster_marks";
  using Request = srpc::None;
  using Reply = srpc::None;
};

// The reply's tail has the node's id and the addresses that it has now (addresses/node_probe.h).
struct Identify {
  static constexpr srpc::MethodId kId{0x0711};
  static constexpr std::string_view kName = "cluster_identify";
  using Request = srpc::None;
  using Reply = srpc::None;
};

// The data of both directions is an encrypted RotationMessage (rotation/rotation.h).
struct Rotate {
  static constexpr srpc::MethodId kId{0x0720};
  static constexpr std::string_view kName = "cluster_rotate";
  using Request = Id128;  // the node that is meant
  using Reply = srpc::None;
};

}  // namespace cairn::cluster::methods
