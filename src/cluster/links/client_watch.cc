#include "cluster/links/client_watch.h"

#include <utility>

namespace cairn::cluster {

ClientWatch::ClientWatch(const LinkWatch::Context& context, std::set<Id128>* suspects)
    : loop_(context.loop), map_(context.map), suspects_(suspects), links_(context), scope_(context.loop) {}

Task<void> ClientWatch::close() {
  co_await scope_.close();
  co_await links_.close();
}

Task<void> ClientWatch::run() {
  while (co_await loop_.sleep(milliseconds(500), scope_.token())) {
    std::set<Id128> nodes;
    if (suspects_ != nullptr) {
      nodes = std::exchange(*suspects_, {});
    } else {
      for (const control::NodeEntry& node : map_.nodes) nodes.insert(node.id);
    }
    if (map_.nodes.size() == 1 || (nodes.empty() && links_.faults().empty())) continue;
    links_.follow_map();
    for (const Id128& node : nodes) links_.suspect(node);
  }
}

}  // namespace cairn::cluster
