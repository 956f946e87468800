// The node's services, with the timeout and cancellation of a job's calls.
#pragma once

#include "admin/api.h"

namespace cairn::admin::configuration {

struct Services : Api::Context {
  static constexpr Duration kCallTimeout = seconds(30);

  Services(const Api::Context& context, CancelToken job) : Api::Context(context) { cancel = job; }

  client::CallContext call() const { return {.deadline = clock.now() + kCallTimeout, .cancel = cancel}; }
  object::CallContext object_call(Id128 bucket = {}) const {
    return {.deadline = clock.now() + kCallTimeout, .cancel = cancel, .bucket = bucket};
  }
};

}  // namespace cairn::admin::configuration
