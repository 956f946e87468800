// EventSender: delivers the stored events of one group to their webhooks, oldest first, and deletes each after a 2xx
// response. A webhook that fails holds back only its own events.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/alarms.h"
#include "object/background/event_message.h"
#include "object/core.h"
#include "object/directory.h"
#include "object/http_caller.h"

namespace cairn::object {

// An event that no webhook has taken for this long is dropped.
inline constexpr Duration kEventLifetime = seconds(7 * 86'400);

class EventSender {
 public:
  EventSender(Core& core, Directory& directory, HttpCaller& caller, std::string region)
      : core_(core), directory_(directory), caller_(caller), region_(std::move(region)) {}

  // One request to each webhook that has events in the group. True: something was delivered.
  Task<Result<bool>> send(engine::GroupId group, CallContext context);
  // Names the webhooks that keep failing.
  void report(Alarms& alarms) const;

 private:
  Task<Result<bool>> send_page(engine::GroupId group, std::string webhook, std::vector<kv::KeyValue> items,
                               CallContext context);
  // In their order, until one fails or the webhook has had its turn. Errors go to `failure`. Returns how many it took.
  Task<size_t> deliver(Secret webhook, std::vector<StoredEvent> events, Result<void>& failure);
  Task<Result<void>> post(Secret webhook, std::string body);

  struct Backoff {
    Duration pause{};
    Time until{};
    std::string error{};
  };

  Core& core_;
  Directory& directory_;
  HttpCaller& caller_;
  std::string region_;
  std::map<std::string, Backoff> failing_;
};

}  // namespace cairn::object
