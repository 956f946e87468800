// ClientWatch: the LinkWatch of a gateway process or mount. It tells the nodes which of them it can't call.
#pragma once

#include <set>

#include "cluster/links/link_watch.h"

namespace cairn::cluster {

class ClientWatch {
 public:
  // `suspects` gets the nodes to which the client's calls stall, and outlives the watch. Mounts can be many, so they
  // send nothing while it stays empty. Null: it always probes all nodes.
  ClientWatch(const LinkWatch::Context& context, std::set<Id128>* suspects);

  void start() { scope_.spawn(&ClientWatch::run, this); }
  Task<void> close();

 private:
  Task<void> run();

  Loop& loop_;
  const control::ClusterMap& map_;
  std::set<Id128>* suspects_;
  LinkWatch links_;
  Scope scope_;
};

}  // namespace cairn::cluster
