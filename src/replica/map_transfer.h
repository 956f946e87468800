// How a newer cluster map gets to a node, gateway or client when no message has brought it: as a delta if the server
// has one, and else whole, in pieces.
//
//   method      request                              reply: struct | data
//   map_fetch   the caller's epoch                   0             | an update for control::apply_update()
//               the same, if there is no update      epoch, size   | the first piece of a whole map
//               that whole map's epoch, an offset    the same      | the piece there
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/endian.h"
#include "control/map_history.h"
#include "srpc/channel.h"
#include "srpc/server.h"

namespace cairn::replica {

namespace methods {

struct MapFetchRequest {
  Le64 own_epoch;    // 0: it takes no delta
  Le64 whole_epoch;  // 0: the first request
  Le64 offset;
};
struct MapFetchReply {
  Le64 whole_epoch;
  Le64 whole_bytes;
};
static_assert(sizeof(MapFetchRequest) == 24 && sizeof(MapFetchReply) == 16);
struct MapFetch {
  static constexpr srpc::MethodId kId{0x0531};
  static constexpr std::string_view kName = "map_fetch";
  static constexpr bool kIdempotent = true;
  using Request = MapFetchRequest;
  using Reply = MapFetchReply;
};

}  // namespace methods

// A reactor's map, as it is given to others.
class MapSource {
 public:
  // `map` outlives it.
  explicit MapSource(const control::ClusterMap& map) : map_(map) {}

  void register_with(srpc::Server& server);
  // Before the map becomes `next`.
  void note_change(const control::ClusterMap& next);
  // See MapHistory. Empty: the receiver must call fetch_map().
  const std::string& update_for(uint64_t epoch) { return history_.update_for(map_, epoch); }

 private:
  Task<Result<srpc::Message<methods::MapFetchReply>>> fetch(srpc::CallContext& context,
                                                            srpc::Message<methods::MapFetchRequest> request);

  const control::ClusterMap& map_;
  control::MapHistory history_;
  // Outlasts changes of the map while it is being read, or a transfer in a busy cluster might never end.
  struct Whole {
    uint64_t epoch = 0;
    std::shared_ptr<const std::string> bytes{};
    Time made{};
    Time read{};
  } whole_;
};

// `own` may change meanwhile. None: the server's map is not newer. `channel` outlives the call.
Task<Result<std::optional<control::ClusterMap>>> fetch_map(srpc::Channel* channel, const control::ClusterMap* own,
                                                           CancelToken cancel);
// A first map: `bytes` are those of control::encode_inline(), as `channel` has brought them.
Task<Result<control::ClusterMap>> receive_map(srpc::Channel* channel, mem::BufChain bytes, CancelToken cancel);

}  // namespace cairn::replica
