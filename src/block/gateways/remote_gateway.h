// RemoteGateway: a gateway in a process of its own, as the volumes' manager steers it. What it is to do waits here
// until it asks for it, one step after the other.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "block/gateways/gateway_methods.h"
#include "block/manager/host_control.h"
#include "block/paths.h"
#include "reactor/loop.h"
#include "reactor/sync.h"

namespace cairn::block {

class RemoteGateway final : public HostControl {
 public:
  // What resume() and apply() do about a gateway that doesn't follow: mark it failed() after some seconds, or return
  // only when it has followed or end() has been called.
  enum class Commands : bool { time_out, wait_for_fence };
  RemoteGateway(Loop& loop, Gateway gateway, Commands commands = Commands::time_out)
      : loop_(loop),
        gateway_(std::move(gateway)),
        commands_(commands),
        due_(loop.now() + kSilence),
        turn_(loop, 1),
        answered_(loop),
        asked_(loop) {}
  RemoteGateway(const RemoteGateway&) = delete;
  RemoteGateway& operator=(const RemoteGateway&) = delete;

  const Gateway& gateway() const { return gateway_; }

  struct Step {
    uint64_t number = 0;
    methods::StepKind kind = methods::StepKind::none;
    std::string about{};
    Time until{};
  };
  // It is still at its last step.
  void hear();
  // It has ended `done` so, and wants the next one: none after `wait`. Errors: not_found: it counts as gone.
  Task<Result<Step>> next(uint64_t done, Result<std::string> brought, Duration wait, CancelToken cancel);

  // When it asks for something at the latest, if it is well.
  Time due() const { return due_; }
  // It hasn't done what it had to, and must come anew.
  bool failed() const { return failed_; }
  void fail() { failed_ = true; }
  // Nobody serves it any more, and all that it had begun has ended.
  void end();
  // After that: nobody waits for it any more.
  Task<void> join();

  Task<Result<void>> pause(std::set<Id128> volumes, Time until) override;
  Task<Result<void>> resume(std::set<Id128> frozen) override;
  Task<Result<void>> apply(const HostUpdate* update) override;
  Task<Result<void>> add_activity(Activities* to) override;

 private:
  // Hosts give up a path that has been silent for 5 s or longer, and repeat what they sent there on another one. By
  // then nothing may come from here any more (docs/design/volumes.md).
  static constexpr Duration kSilence = seconds(3);
  // It lets its hosts go so long after the last question that has been answered, and asked that one when it had the
  // answer before.
  static constexpr Duration kPatience = milliseconds(4500);
  // Whose connection is lost has ended, or comes back at once.
  static constexpr Duration kReturn = milliseconds(1500);

  // What it brings. Errors: closed: it has ended; timed_out; its own.
  Task<Result<std::string>> ask(methods::StepKind kind, std::string about, Time until);
  // The same for what it can't refuse.
  Task<void> command(methods::StepKind kind, std::string about);
  void note_question();
  void note_answer();

  Loop& loop_;
  const Gateway gateway_;
  const Commands commands_;
  Time due_;
  std::array<Time, 2> answered_at_{};  // the last one, and the one before
  Activities activities_;              // as it said last
  bool failed_ = false;
  bool ended_ = false;
  Semaphore turn_;
  Step step_;
  Result<std::string> answer_;
  Event answered_;
  Event asked_;  // set and reset
};

}  // namespace cairn::block
