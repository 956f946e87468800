// Sends an object's bytes to a client. What a slow client has not taken in time is dropped and read again later, so
// that the request waits without arena memory.
#pragma once

#include <string>

#include "gateway/http/request.h"
#include "gateway/http/response.h"
#include "object/object_store.h"

namespace cairn::objects {

// After ResponseWriter::begin(): sends `prefix`, then `piece`, which is the reader's first, then the rest. False: the
// client is gone. Errors: the reader's; the response is aborted then.
Task<Result<bool>> send_body(http::Request& request, http::ResponseWriter& response, object::Reader& reader,
                             mem::BufChain piece, std::string prefix = {});

}  // namespace cairn::objects
