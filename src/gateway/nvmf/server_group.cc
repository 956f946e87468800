#include "gateway/nvmf/server_group.h"

#include <string>
#include <utility>

#include "gateway/nvmf/server.h"

namespace cairn::nvmf {

ServerGroup::ServerGroup(Loop& loop, size_t servers) {
  for (size_t i = 0; i < servers; ++i) slots_.push_back({.loop = &loop});
}

void ServerGroup::post(size_t index, Work work) {
  Slot& slot = slots_[index];
  if (slot.reactor != nullptr) {
    slot.reactor->post_from_any_thread([&slot, posted = std::move(work)]() mutable { posted(slot.server); });
    return;
  }
  slot.posted.push_back(std::move(work));
  slot.loop->post(
      [](void* argument) {
        Slot& at = *static_cast<Slot*>(argument);
        Work next = std::move(at.posted.front());
        at.posted.pop_front();
        next(at.server);
      },
      &slot);
}

void ServerGroup::deal(Socket socket) {
  Address host = socket.peer();
  if (!host.valid()) return;  // it has gone already
  host.set_port(0);
  const size_t hand = std::hash<std::string>()(host.to_string()) % dealt_.size();
  post(0, [this, hand, accepted = socket.release()](Server*) mutable {
    // Hosts begin at different servers.
    const size_t index = (hand + dealt_[hand]++) % size();
    post(index, [reactor = slots_[index].reactor, fd = std::move(accepted)](Server* server) mutable {
      if (server != nullptr) server->serve(Socket(*reactor, std::move(fd)));
    });
  });
}

}  // namespace cairn::nvmf
