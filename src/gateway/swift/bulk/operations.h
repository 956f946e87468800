// Requests that delete or upload many objects.
#pragma once

#include "gateway/swift/call.h"

namespace cairn::swift {

// ?bulk-delete: the body has one percent-encoded "container" or "container/object" on each line.
Answer bulk_delete(Call& call);
// ?extract-archive: the body is a tar archive, whose files go below the request's path.
Answer extract_archive(Call& call);

}  // namespace cairn::swift
