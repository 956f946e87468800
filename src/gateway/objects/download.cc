#include "gateway/objects/download.h"

#include <algorithm>
#include <utility>

#include "object/small_data.h"

namespace cairn::objects {
namespace {

// Copied to the heap. The request goes on when the client has taken them.
constexpr size_t kKeptDownloadBytes = 64 * 1024;

}  // namespace

Task<Result<bool>> send_body(http::Request& request, http::ResponseWriter& response, object::Reader& reader,
                             mem::BufChain piece, std::string prefix) {
  while (!piece.empty()) {
    auto rest = co_await response.write_within(request.hold_limits().download_hold_time(), std::exchange(prefix, {}),
                                               std::move(piece));
    if (!rest) co_return false;
    if (!rest->empty()) {
      std::string kept =
          object::pack_small_data(request.pool(), rest->split_front(std::min(rest->size(), kKeptDownloadBytes)));
      reader.pause(rest->size());
      rest->clear();
      if (!co_await response.write(std::move(kept))) co_return false;
    }
    auto next = co_await reader.next();
    if (!next) response.abort();
    CO_TRY(piece, std::move(next));
  }
  co_return true;
}

}  // namespace cairn::objects
