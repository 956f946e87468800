// Overlaps the round trips of independent steps.
#pragma once

#include <cstddef>
#include <functional>

#include "base/status.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::backup::files {

using IndexedStep = std::function<Task<Result<void>>(size_t index)>;

// Runs `count` steps, `width` at a time. After an error it starts no more, and awaits those in flight.
Task<Result<void>> run_steps(Loop& loop, size_t count, size_t width, IndexedStep step);

}  // namespace cairn::backup::files
