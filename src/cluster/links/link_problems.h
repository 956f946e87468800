// What the nodes' reports say about the links between them, as problems for `cairn health`.
#pragma once

#include "cluster/health.h"

namespace cairn::cluster {

// Some node has contact with it, so it must not be taken for dead.
bool is_known_to_run(const Survey& survey, const Id128& node);
// By another node. Its devices then look slow too, whether they are or not.
bool is_found_slow(const Survey& survey, const Id128& node);

// link_down makes the cluster unhealthy; node_slow does not.
void explain_links(const Survey& survey, Health& health);

}  // namespace cairn::cluster
