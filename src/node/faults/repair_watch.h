// RepairWatch: moves a reactor's unconfirmed repairs into the system group, where they outlive the device. The group's
// leader reports them until `cairn check repairs --accept` deletes them.
#pragma once

#include <optional>

#include "base/alarms.h"
#include "client/client.h"
#include "reactor/scope.h"
#include "replica/group_host.h"
#include "replica/unconfirmed_repairs.h"

namespace cairn::node {

class RepairWatch {
 public:
  // All outlive it.
  RepairWatch(replica::GroupHost& host, replica::UnconfirmedRepairs& repairs, client::Client& client, Alarms& alarms)
      : host_(host), repairs_(repairs), client_(client), alarms_(alarms), scope_(host.loop()) {}

  // It reads nothing while the system group's keys are unchanged.
  void poll();
  Task<void> close() { return scope_.close(); }

 private:
  Task<void> run();
  Task<Result<void>> publish();
  // Null unless it leads on this reactor.
  replica::Group* system_group() const;

  replica::GroupHost& host_;
  replica::UnconfirmedRepairs& repairs_;
  client::Client& client_;
  Alarms& alarms_;
  std::optional<uint64_t> read_at_;  // the last change of keys that the alarm reflects
  Time retry_at_{};
  Scope scope_;
};

}  // namespace cairn::node
