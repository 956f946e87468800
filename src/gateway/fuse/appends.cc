#include "gateway/fuse/appends.h"

#include <sys/syscall.h>
#include <sys/uio.h>

#include <bit>
#include <climits>
#include <fstream>
#include <sstream>
#include <vector>

#include "base/cpu.h"
#include "engine/geometry.h"
#include "gateway/fuse/calling_threads.h"
#include "reactor/turn.h"

namespace cairn::fuse {
namespace {

// The kernel ends a request after this many pages of the caller's memory. Each buffer begins a new one.
// libfuse derives it from max_write.
size_t pages_of_request() { return (size_t{1} << 20) / system_page_bytes(); }

bool may_be_split(const Appends::Part& part, std::string_view data) {
  return part.is_direct && data.size() >= pages_of_request();
}

// Otherwise the kernel shortens the write.
bool is_within_size_limit(pid_t thread, uint64_t end) {
  // prlimit() would need CAP_SYS_RESOURCE for another user's thread.
  constexpr std::string_view kName = "Max file size";
  std::ifstream limits("/proc/" + std::to_string(thread) + "/limits");
  for (std::string line; std::getline(limits, line);) {
    if (!line.starts_with(kName)) continue;
    uint64_t limit = 0;
    return !(std::istringstream(line.substr(kName.size())) >> limit) || end <= limit;
  }
  return false;
}

}  // namespace

// The kernel sends the parts of an asynchronous write in order, but doesn't wait between them.
Task<file::Status> Appends::add(Part part, std::string_view borrowed, Store store) {
  std::shared_ptr<Semaphore>& known = turns_[part.inode];
  if (!known) known = std::make_shared<Semaphore>(loop_, 1);
  const std::shared_ptr<Semaphore> turns = known;
  const bool has_turn = turns->try_take();
  std::string kept;
  if (!has_turn || may_be_split(part, borrowed)) {
    kept = borrowed;
    borrowed = kept;
  }
  if (!has_turn) (void)co_await turns->take();
  const Turn turn(*turns);
  const file::Status status = co_await add_in_turn(part, borrowed, store);
  if (!turns->has_waiters()) turns_.erase(part.inode);
  co_return status;
}

Task<file::Status> Appends::add_in_turn(Part part, std::string_view data, const Store& store) {
  const auto last = expected_.extract(part.handle);
  const bool continues = !last.empty() && last.mapped().thread == part.thread && last.mapped().offset == part.offset;
  Expected next{part.thread, part.offset + data.size(), std::nullopt};
  if (continues && last.mapped().failure != file::Status::ok) {
    next.failure = last.mapped().failure;  // This part would land where the failed one belongs.
  } else if (continues && last.mapped().stored_bytes >= data.size()) {
    next.stored_bytes = *last.mapped().stored_bytes - data.size();
  } else {
    std::optional<std::string> whole;
    if (!may_be_split(part, data)) {
      whole.emplace();
    } else if (!continues) {
      whole = co_await read_whole_call(part, data);
    }
    const std::string_view stored = whole && !whole->empty() ? std::string_view(*whole) : data;
    next.failure = co_await store(stored);
    // A synchronous call ends at its first failure. It holds the inode's lock, so no other part can be waiting.
    if (next.failure != file::Status::ok && !part.is_async && !turns_.at(part.inode)->has_waiters())
      co_return next.failure;
    if (whole && next.failure == file::Status::ok) next.stored_bytes = stored.size() - data.size();
  }
  if (next.stored_bytes != 0U) expected_[part.handle] = next;
  co_return next.failure;
}

Task<std::optional<std::string>> Appends::read_whole_call(Part part, std::string_view data) {
  const std::optional<SystemCall> call = co_await system_call_of(loop_, part.thread);
  if (!call) co_return std::nullopt;
  const auto [descriptor, address, count] = call->arguments;
  std::vector<iovec> buffers{{std::bit_cast<void*>(address), count}};
  if (call->number == SYS_writev || call->number == SYS_pwritev || call->number == SYS_pwritev2) {
    if (count > IOV_MAX || data.size() / system_page_bytes() + 2 * count < pages_of_request()) co_return std::string();
    const iovec list{buffers.front().iov_base, count * sizeof(iovec)};
    buffers.resize(count);
    if (!co_await notifier_.read_memory(part.thread, {&list, 1}, {buffers.data(), list.iov_len}))
      co_return std::nullopt;
  } else if (call->number != SYS_write && call->number != SYS_pwrite64) {
    co_return std::string();
  }
  size_t bytes = 0;
  for (const iovec& buffer : buffers) {
    if (buffer.iov_len > engine::kChunkBytes - bytes) co_return std::string();
    bytes += buffer.iov_len;
  }
  if (bytes <= data.size()) co_return std::string();
  std::string whole(bytes, '\0');
  const bool is_read = is_within_size_limit(part.thread, part.offset + bytes) &&
                       co_await notifier_.read_memory(part.thread, buffers, {whole.data(), bytes});
  if (!is_read || !whole.starts_with(data)) co_return std::nullopt;
  co_return whole;
}

}  // namespace cairn::fuse
