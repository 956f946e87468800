// How a seek and a punch pass over a hole of any size. A transaction reads single records, so a scan follows it.
//
// Invariant: no chunk is skipped that had a mapping during the whole request. The scan sees only what is committed,
// which includes the mappings of all acknowledged writes.
#pragma once

#include "file/leader/completion_log.h"
#include "file/leader/record_store.h"
#include "file/protocol.h"

namespace cairn::file {

// Whether the request has stopped at Reply::offset, and goes on at the next mapping.
bool stopped_in_hole(const Request& request, const Reply& reply);
// Advances Reply::offset, at most to the next mapping.
Task<Result<void>> skip_hole(const RecordStore& store, Reply& reply, CancelToken cancel);

// For a piece of a punch whose last piece has completed; otherwise null. Skipped pieces are not in the log, so a
// gateway that is late would clear what has been written there since.
const CompletionLog::Known* find_completed_punch(const CompletionLog& log, const Request& request);

}  // namespace cairn::file
