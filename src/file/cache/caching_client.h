// CachingClient: one mount's use of a file system under leases. It gives the results that FileClient would, and sends
// fewer requests. All callers are trusted.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "file/cache/metadata_cache.h"
#include "file/cache/write_buffer.h"
#include "file/client/session.h"
#include "file/leases/lease_holder.h"

namespace cairn::file {

class CachingClient final : private LeaseHolder::Listener {
 public:
  using CallContext = client::CallContext;
  // All outlive the client.
  struct Context {
    FileClient& files;
    mem::Pool& pool;
    Session& session;
    const Clock& lease_clock;
    const WallClock& wall_clock;
    // A cache on top of this one. It also releases the read lease when this client changes a file.
    LeaseHolder::Listener& upper_cache;
    Id128 file_system;
    bool write_back = false;
  };

  explicit CachingClient(const Context& context);

  void start();
  // Flushes, past the deadline for as long as that makes progress, and returns the leases. The rest is lost.
  Task<void> close(CallContext context);
  // Has no timeout. False: cancelled.
  Task<bool> flush_all(CancelToken cancel) { return buffer_.flush_all(cancel); }
  // Counts the buffered changes that were refused or discarded.
  uint64_t lost_changes() const { return buffer_.lost_changes(); }

  // A listing may have more entries than it asks for, and lack attributes.
  Task<Reply> call(Request request, CallContext context);
  // As in Session.
  Task<Reply> open(Request request, CallContext context);
  Task<void> close_file(Node node, CallContext context);
  Task<Reply> read(Request request, uint64_t offset, uint32_t length, mem::BufChain& data, CallContext context);
  // The attributes, with a read lease even if the file is contended, unless a change is in flight.
  Task<Reply> lease_data(Node node, CallContext context);
  // Writes through. Without an offset it appends.
  Task<Reply> write(Request request, std::optional<uint64_t> offset, mem::BufChain data, CallContext context);
  // For an open file, with await_room() afterwards. Returns the new attributes, or nothing if it has to be written
  // through.
  std::optional<Attributes> buffer(Request request, uint64_t handle, std::optional<uint64_t> offset,
                                   std::string_view data);
  Task<void> await_room(Node node, CancelToken cancel) { return buffer_.await_room(node.inode, cancel); }
  // Also before any request that bypasses this client. Changes that fail go to errors().
  Task<Status> flush(Node node, CancelToken cancel);
  WriteErrors& errors() { return buffer_.errors(); }
  bool is_dirty(Node node) const { return buffer_.is_dirty(node.inode); }
  bool has_dirty_files() const { return !buffer_.is_empty(); }
  // For the reply to such a request.
  void add_buffered(Reply& reply) const;

  // Whether the upper cache may keep this for `time`. It is told to release it if that ends earlier.
  bool is_leased(Node node, const Attributes& attributes, Duration time) const;
  bool is_name_leased(Node directory, const std::string& name, Node node, Duration time) const;
  // False: it is known to have no set-id bit and no file capabilities.
  bool may_have_privileges(Node node) const;
  bool has_leases() const { return leases_.is_valid(); }

 private:
  Task<void> release(Lease lease, bool is_recall, CancelToken cancel) override;
  Task<void> release_all(CancelToken cancel) override;
  Task<void> tick_regularly();

  const LeasedFile* find(Node node, LeaseKinds kinds) const;
  std::optional<Reply> answer(const Request& request);
  std::optional<Reply> answer_xattr(const Request& request);
  Task<void> read_xattrs_ahead(Request request, CallContext context);
  Task<Status> flush_before(const Request& change, CallContext context);
  Task<Reply> send(Request request, CallContext context);
  Task<Reply> send_write(Request request, std::optional<uint64_t> offset, mem::BufChain data, CallContext context);
  Task<Reply> send_buffered(Request request, const WriteBuffer::Extent* extent, CancelToken cancel);
  Task<Reply> try_buffered(Request request, const WriteBuffer::Extent* extent, CancelToken cancel);
  Task<void> learn(const Request& request, Reply& reply);
  void evict();

  Context context_;
  LeaseHolder leases_;
  MetadataCache cache_;
  WriteBuffer buffer_;
  uint32_t removals_in_flight_ = 0;
  Scope ticks_;
};

}  // namespace cairn::file
