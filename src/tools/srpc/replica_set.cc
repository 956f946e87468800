#include "tools/srpc/replica_set.h"

#include <fmt/format.h>

#include <utility>

#include "reactor/sync.h"
#include "tools/srpc/methods.h"

namespace cairn::srpc::tools {

// Of one write. Outlives it: the slower replicas answer later.
struct ReplicaSet::Vote {
  Vote(Loop& loop, size_t others) : wanted((others + 1) / 2), spare(others - wanted), decided(loop) {}

  void count(const Result<void>& answer) {
    if (answer) {
      ++taken;
    } else {
      if (refused == spare) problem = answer.error();
      ++refused;
    }
    if (taken == wanted || refused == spare + 1) decided.set();
  }

  const size_t wanted;  // besides this member
  const size_t spare;
  size_t taken = 0;
  size_t refused = 0;
  Error problem{Errc::ok};
  Event decided;
};

ReplicaSet::ReplicaSet(ReactorHost& host, std::vector<Address> others, const KeyRing* keys, bool tls)
    : host_(host), others_(std::move(others)), keys_(keys), tls_(tls), scope_(host.reactor()) {}

ReplicaSet::Channels& ReplicaSet::channels(Way way) {
  Channels& made = channels_.at(static_cast<size_t>(way));
  for (size_t i = made.size(); i < others_.size(); ++i) {
    made.push_back(std::make_unique<Channel>(host_.reactor(), host_.metrics(),
                                             host_.connector(others_[i], way, tls_ ? keys_ : nullptr),
                                             ChannelOptions{.keys = keys_}));
  }
  return made;
}

Task<Result<void>> ReplicaSet::write(mem::BufChain data, Way way, Time deadline, CancelToken token) {
  if (others_.empty()) {
    co_return Error(Errc::invalid_argument, "this server has no replicas: start it with --replicas HOST:PORT,...");
  }
  if (closed_) co_return Error(Errc::unavailable, "the server is stopping");
  const auto vote = std::make_shared<Vote>(host_.reactor(), others_.size());
  for (const auto& channel : channels(way)) scope_.spawn(&ReplicaSet::send, this, channel.get(), data, deadline, vote);
  CO_TRY(co_await vote->decided.wait(token));
  if (vote->taken >= vote->wanted) co_return Result<void>();
  co_return Error(Errc::unavailable, fmt::format("no quorum of replicas responded: {}", vote->problem.to_string()));
}

Task<void> ReplicaSet::send(Channel* channel, mem::BufChain data, Time deadline, std::shared_ptr<Vote> vote) {
  auto reply = co_await channel->call<Transfer>({.meta = {}, .data = std::move(data)}, {.deadline = deadline});
  vote->count(reply ? Result<void>() : Result<void>(std::move(reply).error()));
}

Task<void> ReplicaSet::close() {
  closed_ = true;
  for (Channels& channels : channels_) {
    for (const auto& channel : channels) co_await channel->close();
  }
  co_await scope_.join();
  for (Channels& channels : channels_) channels.clear();
}

}  // namespace cairn::srpc::tools
