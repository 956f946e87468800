// OwnAddress: where this process listens, which the cluster map may not say.
#pragma once

#include <string>

#include "control/cluster_map.h"

namespace cairn::cluster {

struct OwnAddress {
  control::NodeEntry node{};
  std::string host{};         // the name that it was resolved from, or ""
  std::string moved_from{};   // the map's SRPC address at this start, if that was another
  bool was_replaced = false;  // a copy of the node has had its place since it last ran
};

inline bool has_same_addresses(const control::NodeEntry& a, const control::NodeEntry& b) {
  return a.address == b.address && a.etcd_client == b.etcd_client && a.etcd_peer == b.etcd_peer;
}

}  // namespace cairn::cluster
