// OfferVoider: voids the handover offer of a volume that is changed through this reactor, so that a saved guest is not
// restored over the change. It works in the background. docs/design/block-gateways.md has the reasons.
#pragma once

#include <memory>

#include "client/client.h"
#include "reactor/scope.h"

namespace cairn::block {

class OfferVoider {
 public:
  // Of one volume. It is shared, since the volume can be deleted during a check.
  struct State {
    bool has_changed = false;  // since the last check began
    bool is_watched = false;
  };

  OfferVoider(Loop& loop, client::Client& client) : client_(client), closing_(loop), scope_(loop) {}

  // Only needed while `has_changed` is false.
  void note_change(Id128 volume, const std::shared_ptr<State>& state);
  // After the last change, and before the client closes. Pending checks get a short time to finish.
  Task<void> close();

 private:
  Task<void> watch(Id128 volume, std::shared_ptr<State> state);
  // Repeats void_stored_offer() until it succeeds, or close() gives up.
  Task<uint64_t> check(Id128 volume, uint64_t seen, bool voids_unseen);

  client::Client& client_;
  Event closing_;
  Scope scope_;
};

}  // namespace cairn::block
