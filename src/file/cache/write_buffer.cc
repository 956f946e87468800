#include "file/cache/write_buffer.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "engine/geometry.h"
#include "reactor/deadline.h"

namespace cairn::file {
namespace {

constexpr size_t kExtentsInFlight = 16;
constexpr size_t kMaxWritesOfExtent = 8192;
constexpr Duration kFlushedTime = seconds(10);

bool is_lack_of_space(Status status) { return status == Status::quota_exceeded || status == Status::no_space; }

bool is_in_one_unit(const WriteBuffer::Extent& extent) {
  return !extent.appends && extent.offset / engine::kUnitBytes == (extent.end() - 1) / engine::kUnitBytes;
}

// Leaves the first half of its writes in the extent, and returns the others.
WriteBuffer::Extent split_extent(WriteBuffer::Extent& extent) {
  std::vector<WriteBuffer::Write>& writes = extent.writes;
  const auto middle = writes.begin() + std::ssize(writes) / 2;
  size_t bytes = 0;
  for (auto write = writes.begin(); write != middle; ++write) bytes += write->bytes;
  WriteBuffer::Extent rest{.offset = extent.offset + bytes,
                           .data = extent.data.substr(bytes),
                           .appends = extent.appends,
                           .grows_file = extent.grows_file,
                           .writes = {middle, writes.end()}};
  extent.data.resize(bytes);
  writes.erase(middle, writes.end());
  return rest;
}

}  // namespace

WriteBuffer::WriteBuffer(Loop& loop, const WallClock& wall_clock, Send send)
    : loop_(loop), wall_clock_(wall_clock), send_(std::move(send)), progress_(loop), senders_(loop) {}

bool WriteBuffer::add_write(const Request& request, uint64_t handle, Attributes stored, std::optional<uint64_t> offset,
                            std::string_view data) {
  ASSERT(!data.empty() && data.size() <= engine::kChunkBytes);
  const uint64_t inode = request.node.inode;
  apply_to(inode, stored);
  const uint64_t begin = offset.value_or(stored.size);
  if (begin > kMaxFileBytes - data.size()) return false;
  std::shared_ptr<File>& file = dirty_[inode];
  if (!file) file = std::make_shared<File>(loop_, request);
  if (file->is_closed || file->changes) return false;
  std::deque<Extent>& extents = file->extents;
  const bool grows = begin + data.size() > stored.size;
  const bool continues = !extents.empty() && extents.back().end() == begin && extents.back().appends == !offset &&
                         extents.back().grows_file == grows;
  const bool is_full = continues && (extents.back().data.size() + data.size() > engine::kChunkBytes ||
                                     extents.back().writes.size() >= kMaxWritesOfExtent);
  if (!continues || is_full) extents.push_back({.offset = begin, .data = {}, .appends = !offset, .grows_file = grows});
  if (is_full) extents.back().data.reserve(extents[extents.size() - 2].data.size());
  extents.back().data.append(data);
  extents.back().writes.push_back({handle, data.size()});
  file->last_handle = handle;
  bytes_ += data.size();
  file->size = std::max(stored.size, begin + data.size());
  file->mtime = file->ctime = std::max(wall_clock_.unix_ns(), stored.ctime + 1);
  if (is_full || extents.size() > kExtentsInFlight) start_sending(file);
  return true;
}

bool WriteBuffer::add_changes(uint64_t inode, const AttributeChanges& changes) {
  const auto found = dirty_.find(inode);
  if (found == dirty_.end() || found->second->is_closed || changes.size) return false;
  if (changes.atime == AttributeChanges::kNow || changes.mtime == AttributeChanges::kNow) return false;
  File& file = *found->second;
  AttributeChanges& all = file.changes ? *file.changes : file.changes.emplace();
  if (changes.mode) all.mode = *changes.mode & 07777;
  if (changes.uid) all.uid = changes.uid;
  if (changes.gid) all.gid = changes.gid;
  if (changes.atime) all.atime = changes.atime;
  if (changes.mtime) all.mtime = changes.mtime;
  file.ctime = std::max(wall_clock_.unix_ns(), file.ctime + 1);
  return true;
}

bool WriteBuffer::add_xattr(const Request& request, Attributes stored) {
  const auto& xattr = std::get<op::SetXattr>(request.operation);
  apply_to(request.node.inode, stored);
  std::shared_ptr<File>& file = dirty_[request.node.inode];
  if (!file) {
    file = std::make_shared<File>(loop_, request);
    file->mtime = stored.mtime;
  }
  if (file->is_sending || (file->xattr && file->xattr->name != xattr.name)) return false;
  file->xattr = xattr;
  file->ctime = std::max(wall_clock_.unix_ns(), stored.ctime + 1);
  return true;
}

const op::SetXattr* WriteBuffer::find_xattr(uint64_t inode) const {
  const auto found = dirty_.find(inode);
  return found != dirty_.end() && found->second->xattr ? &*found->second->xattr : nullptr;
}

void WriteBuffer::apply_to(uint64_t inode, Attributes& attributes) const {
  const auto flushed = flushed_.find(inode);
  if (flushed != flushed_.end() && flushed->second.attributes.ctime > attributes.ctime)
    attributes = flushed->second.attributes;
  const auto found = dirty_.find(inode);
  if (found == dirty_.end()) return;
  const File& file = *found->second;
  const AttributeChanges changes = file.changes.value_or(AttributeChanges());
  // Programs take a file without blocks for one hole.
  if (file.size > 0) attributes.allocated = std::max<uint64_t>(attributes.allocated, engine::kPageBytes);
  attributes.size = std::max(attributes.size, file.size);
  attributes.mode = changes.mode.value_or(attributes.mode);
  attributes.uid = changes.uid.value_or(attributes.uid);
  attributes.gid = changes.gid.value_or(attributes.gid);
  attributes.atime = changes.atime.value_or(attributes.atime);
  attributes.mtime = changes.mtime.value_or(file.mtime);
  attributes.ctime = std::max(attributes.ctime, file.ctime);
}

Task<void> WriteBuffer::await_room(uint64_t inode, CancelToken cancel) {
  while (bytes_ > kMaxBytes || (is_dirty(inode) && dirty_.at(inode)->extents.size() > kMaxExtentsOfFile)) {
    for (const auto& [number, file] : dirty_) start_sending(file);
    progress_.reset();
    Deadline deadline(loop_, loop_.now() + kMaxWait, cancel);
    if (!co_await progress_.wait(deadline.token())) break;
  }
}

std::vector<uint64_t> WriteBuffer::dirty_inodes() const {
  std::vector<uint64_t> inodes;
  inodes.reserve(dirty_.size());
  for (const auto& [inode, file] : dirty_) inodes.push_back(inode);
  return inodes;
}

void WriteBuffer::start_sending(const std::shared_ptr<File>& file) {
  if (!std::exchange(file->is_sending, true)) senders_.spawn(&WriteBuffer::send_file, this, file);
}

// The first extents, as far as their order doesn't matter.
std::vector<WriteBuffer::Extent> WriteBuffer::take_independent(File& file) {
  std::vector<Extent> taken;
  for (; !file.extents.empty() && taken.size() < kExtentsInFlight; file.extents.pop_front()) {
    Extent& next = file.extents.front();
    const auto must_precede = [&next](const Extent& earlier) {
      return earlier.grows_file || (earlier.offset < next.end() && next.offset < earlier.end());
    };
    if (std::ranges::any_of(taken, must_precede)) break;
    taken.push_back(std::move(next));
  }
  return taken;
}

Task<void> WriteBuffer::send_file(std::shared_ptr<File> file) {
  co_await loop_.yield();  // The caller may be iterating over the dirty files.
  Scope in_flight(loop_);
  int64_t written = 0;
  int64_t changed = 0;
  const auto send_changes = [&] {
    file->is_closed = true;
    file->request.operation = op::SetAttributes{*file->changes};
    in_flight.spawn(&WriteBuffer::send_attributes, this, file.get(), &changed);
  };
  // It goes first, and the leader then waits a moment for the rest: see Namespace::execute().
  auto send_xattr_once = [&, is_due = file->xattr.has_value()]() mutable {
    if (!std::exchange(is_due, false)) return;
    file->is_closed = true;
    in_flight.spawn(&WriteBuffer::send_xattr, this, file.get());
  };
  while (!file->extents.empty()) {
    const bool is_small_file =
        file->extents.size() == 1 && file->extents.front().grows_file && file->size <= kInlineBytes;
    if (is_small_file) send_xattr_once();
    for (Extent& extent : take_independent(*file))
      in_flight.spawn(&WriteBuffer::send_extent, this, file.get(), std::move(extent), &written);
    // They then share a commit. If the changes overtake the write, they are sent again.
    if (is_small_file && file->changes) send_changes();
    co_await in_flight.join();
  }
  send_xattr_once();
  if (file->changes && changed <= written) send_changes();
  co_await in_flight.join();
  ASSERT(file->extents.empty());
  dirty_.erase(file->request.node.inode);
  ASSERT(!dirty_.empty() || bytes_ == 0);
  file->clean.set();
}

Status WriteBuffer::implied_failure(const File& file, const Extent& extent) {
  // The buffer is being discarded.
  if (file.last_failure == Status::unavailable) return file.last_failure;
  const auto growth = file.failed_growth.find(extent.writes.front().handle);
  if (growth != file.failed_growth.end() && extent.grows_file &&
      (extent.appends || extent.offset <= growth->second.end))
    return growth->second.status;
  const auto unit = file.refused_units.find(extent.offset / engine::kUnitBytes);
  return unit != file.refused_units.end() && is_in_one_unit(extent) ? unit->second : Status::ok;
}

void WriteBuffer::note_failure(File& file, uint64_t handle, Status status) {
  const uint64_t inode = file.request.node.inode;
  if (std::exchange(file.last_failure, status) == Status::ok)
    LOG(warn, "buffered changes of inode {} are lost: {}", Node{inode}.visible_id(), std::strerror(errno_of(status)));
  file.is_closed = true;  // Its size is wrong now.
  ++lost_changes_;
  errors_.record({inode, handle}, status);
}

Task<void> WriteBuffer::send_extent(File* file, Extent extent, int64_t* ctime) {
  const uint64_t handle = extent.writes.front().handle;
  // After a failure, what becomes of a write depends on its descriptor.
  bool splits = file->last_failure != Status::ok &&
                std::ranges::any_of(extent.writes, [handle](const Write& write) { return write.handle != handle; });
  Status status = implied_failure(*file, extent);
  if (!splits && status == Status::ok) {
    status = co_await send_one(file->request, &extent, ctime);
    splits = is_lack_of_space(status) && extent.writes.size() > 1;
    // The first unit may be inline, and is then charged by the sector.
    if (is_lack_of_space(status) && !splits && is_in_one_unit(extent) && extent.offset >= engine::kUnitBytes)
      file->refused_units[extent.offset / engine::kUnitBytes] = status;
  }
  if (splits) {
    Extent rest = split_extent(extent);
    co_await send_extent(file, std::move(extent), ctime);
    co_return co_await send_extent(file, std::move(rest), ctime);
  }
  if (status != Status::ok) {
    for (const Write& write : extent.writes) {
      if (extent.grows_file) file->failed_growth[write.handle] = {extent.end(), status};
      note_failure(*file, write.handle, status);
    }
  }
  bytes_ -= extent.data.size();
  progress_.set();
}

Task<void> WriteBuffer::send_attributes(File* file, int64_t* ctime) {
  const Status status = co_await send_one(file->request, nullptr, ctime);
  if (status != Status::ok) note_failure(*file, file->last_handle, status);
}

Task<void> WriteBuffer::send_xattr(File* file) {
  Request request = file->request;
  request.operation = *file->xattr;
  int64_t ctime = 0;
  const Status status = co_await send_one(std::move(request), nullptr, &ctime);
  if (status != Status::ok) note_failure(*file, WriteErrors::kAllHandles, status);
}

Task<Status> WriteBuffer::send_one(Request request, const Extent* extent, int64_t* ctime) {
  const uint64_t inode = request.node.inode;
  const Reply reply = co_await send_(std::move(request), extent, senders_.token());
  // A repeated request has no `before`, and may have taken effect earlier than its ctime says.
  if (reply.file.after && (extent != nullptr || reply.file.before)) *ctime = std::max(*ctime, reply.file.after->ctime);
  if (reply.file.after && reply.file.after->ctime > flushed_[inode].attributes.ctime)
    flushed_[inode] = {*reply.file.after, loop_.now() + kFlushedTime};
  co_return reply.status;
}

Task<bool> WriteBuffer::flush(uint64_t inode, CancelToken cancel) {
  if (!is_dirty(inode)) co_return true;
  const std::shared_ptr<File> file = dirty_.at(inode);
  file->is_closed = true;
  start_sending(file);
  co_return (co_await file->clean.wait(cancel)).has_value();
}

void WriteBuffer::start_flushing_all() {
  for (const auto& [inode, file] : dirty_) {
    file->is_closed = true;
    start_sending(file);
  }
}

Task<bool> WriteBuffer::flush_all(CancelToken cancel) {
  start_flushing_all();
  // A copy, so that this ends while programs go on writing.
  for (const auto& [inode, file] : std::map(dirty_)) {
    if (!co_await file->clean.wait(cancel)) co_return false;
  }
  co_return true;
}

void WriteBuffer::tick() {
  const Time now = loop_.now();
  std::erase_if(flushed_, [now](const auto& entry) { return entry.second.until < now; });
  for (const auto& [inode, file] : dirty_) {
    if (file->since + kMaxAge < now) start_sending(file);
  }
}

}  // namespace cairn::file
