#include "file/cache/caching_client.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "file/codec.h"
#include "mem/copy.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"

namespace cairn::file {
namespace {

constexpr uint32_t kEntriesReadAhead = 512;
constexpr Duration kFlushRetryPause = milliseconds(100);
constexpr Duration kBufferReportTime = seconds(2);
constexpr Duration kClosingStallTime = seconds(10);
// Samba sets it on each new file.
constexpr std::string_view kDosAttributes = "user.DOSATTRIB";

bool may_remove_file(const Operation& operation) { return is_any_of<op::Remove, op::Rename>(operation); }

// Runs between two epochs, when the buffer can only shrink. LeaseTable::renew() describes the report.
Task<void> report_buffered_files(FileClient* files, const WriteBuffer* buffer, Id128 file_system, LeaseClaim claim,
                                 CancelToken cancel) {
  Loop& loop = files->loop();
  for (uint64_t leader = 0; co_await loop.sleep(kRenewalWait, cancel);) {
    LeaseRenewal report{.file_system = file_system, .holder = claim.holder, .leader = leader};
    for (const uint64_t inode : buffer->dirty_inodes()) report.returned.push_back({inode, kWriteLease, claim.epoch});
    if (report.returned.empty()) break;
    if (report.returned.size() > kMaxLeasesOfMessage) continue;
    const Result<LeaseRecalls> reply =
        co_await files->renew_leases(std::move(report), {.deadline = loop.now() + kBufferReportTime, .cancel = cancel});
    if (reply) leader = reply->leader;
  }
}

}  // namespace

CachingClient::CachingClient(const Context& context)
    : context_(context),
      leases_(context.files, context.lease_clock, context.file_system,
              kNameLease | kReadLease | (context.write_back ? kWriteLease : 0), *this),
      cache_(context.files.loop()),
      buffer_(context.files.loop(), context.wall_clock, std::bind_front(&CachingClient::send_buffered, this)),
      ticks_(context.files.loop()) {}

void CachingClient::start() {
  leases_.start();
  ticks_.spawn(&CachingClient::tick_regularly, this);
}

Task<void> CachingClient::close(CallContext context) {
  co_await ticks_.close();
  Loop& loop = context_.files.loop();
  for (;; context.deadline = loop.now() + kClosingStallTime) {
    const size_t before = buffer_.bytes();
    Deadline deadline(loop, context.deadline, context.cancel);
    if (co_await buffer_.flush_all(deadline.token()) || buffer_.bytes() == before) break;
  }
  co_await buffer_.close();
  co_await leases_.close(context);
}

Task<void> CachingClient::tick_regularly() {
  while (co_await context_.files.loop().sleep(seconds(1), ticks_.token())) {
    buffer_.tick();
    evict();
  }
}

void CachingClient::evict() {
  // The upper cache would have to drop its data.
  const auto is_open = [this](uint64_t inode) { return context_.session.open_count(inode) > 0; };
  while (const std::optional<uint64_t> inode = cache_.evict(is_open)) leases_.give_up(*inode, kAllLeases);
}

Task<void> CachingClient::release(Lease lease, bool is_recall, CancelToken cancel) {
  if ((lease.kinds & kReadLease) != 0) cache_.invalidate(lease.inode);
  co_await context_.upper_cache.release(lease, is_recall, cancel);
  if ((lease.kinds & kWriteLease) != 0) co_await buffer_.flush(lease.inode, cancel);
  while ((lease.kinds & kNameLease) != 0 && !cancel.cancelled()) {
    if (co_await context_.session.report_open(lease.inode, leases_.claim(), {.cancel = cancel}) == Status::ok) break;
  }
}

Task<void> CachingClient::release_all(CancelToken cancel) {
  cache_.clear();
  buffer_.start_flushing_all();
  Scope reports(context_.files.loop());
  if (!buffer_.is_empty())
    reports.spawn(&report_buffered_files, &context_.files, &buffer_, context_.file_system, leases_.claim(),
                  reports.token());
  co_await context_.upper_cache.release_all(cancel);
  co_await buffer_.flush_all(cancel);
  co_await reports.close();
  while (!cancel.cancelled()) {
    if (co_await context_.session.report_opens(leases_.claim(), {.cancel = cancel}) == Status::ok) break;
  }
}

const LeasedFile* CachingClient::find(Node node, LeaseKinds kinds) const {
  if (node.snapshot != 0 || !leases_.holds(node.inode, kinds | kReadLease)) return nullptr;
  const LeasedFile* file = cache_.find(node.inode);
  ASSERT(file != nullptr);
  return file;
}

bool CachingClient::is_leased(Node node, const Attributes& attributes, Duration time) const {
  const LeasedFile* file = find(node, kReadLease);
  return file != nullptr && file->attributes.fields() == attributes.fields() && !buffer_.is_dirty(node.inode) &&
         leases_.time_left() > time;
}

bool CachingClient::may_have_privileges(Node node) const {
  const LeasedFile* file = find(node, kReadLease);
  return file == nullptr || (file->attributes.mode & (kSetUid | kSetGid)) != 0 ||
         !cache_.lacks_xattr(node.inode, "security.capability");
}

bool CachingClient::is_name_leased(Node directory, const std::string& name, Node node, Duration time) const {
  return directory.snapshot == 0 && cache_.has_name(directory.inode, name, node.inode) &&
         leases_.holds(node.inode, kNameLease) && leases_.time_left() > time;
}

Task<void> CachingClient::learn(const Request& request, Reply& reply) {
  leases_.accept(request.claim, reply, needs_id(request.operation) || is_write(request.operation));
  std::vector<uint64_t> changed;
  for (const LeasedFile& file : reply.leases.files) {
    if (cache_.update(file, leases_.holds(file.inode, kReadLease), request, reply)) changed.push_back(file.inode);
  }
  evict();
  for (const uint64_t inode : changed)
    co_await context_.upper_cache.release({inode, kReadLease}, false, ticks_.token());
}

void CachingClient::add_buffered(Reply& reply) const {
  if (!context_.write_back || reply.node.snapshot != 0) return;
  if (reply.file.after) buffer_.apply_to(reply.node.inode, *reply.file.after);
  for (DirectoryEntry& entry : reply.entries) {
    if (entry.attributes && entry.node.snapshot == 0) buffer_.apply_to(entry.node.inode, *entry.attributes);
  }
}

std::optional<Reply> CachingClient::answer_xattr(const Request& request) {
  const auto* get = std::get_if<op::GetXattr>(&request.operation);
  const op::SetXattr* buffered = request.node.snapshot == 0 ? buffer_.find_xattr(request.node.inode) : nullptr;
  if (get != nullptr && buffered != nullptr && buffered->name == get->name)
    return Reply{.node = request.node, .data = buffered->value.value_or("")};
  const auto* set = std::get_if<op::SetXattr>(&request.operation);
  if (set == nullptr || !request.caller.smb || set->name != kDosAttributes || !set->value || set->must_exist ||
      set->must_be_new)
    return std::nullopt;
  const LeasedFile* file = find(request.node, kWriteLease);
  // For a handle that only sets attributes Samba opens nothing, so no close would flush them.
  if (file == nullptr || context_.session.open_count(file->inode) == 0 || !buffer_.add_xattr(request, file->attributes))
    return std::nullopt;
  return Reply{.node = request.node, .file = {.after = file->attributes}};
}

// Samba reads the xattrs of each file that it has listed. If this fails, they are read one by one.
Task<void> CachingClient::read_xattrs_ahead(Request request, CallContext context) {
  std::vector<uint64_t> inodes = cache_.take_unread_xattrs(request.node.inode);
  if (inodes.empty()) co_return;
  request.operation = op::ReadXattrs{std::move(inodes)};
  const Reply reply = co_await send(std::move(request), context);
  std::vector<XattrsOfFile> files;
  if (!reply.ok() || !decode(reply.data, files)) co_return;
  for (const XattrsOfFile& file : files) cache_.add_xattrs(file);
}

std::optional<Reply> CachingClient::answer(const Request& request) {
  if (std::optional<Reply> reply = answer_xattr(request)) return reply;
  const auto* change = std::get_if<op::SetAttributes>(&request.operation);
  if (change == nullptr) return leases_.is_valid() ? cache_.answer(request) : std::nullopt;
  // A new mode would change an ACL too.
  const LeasedFile* file = find(request.node, kWriteLease);
  if (file == nullptr || (file->has_xattrs && change->changes.mode) || change->if_ctime ||
      !buffer_.add_changes(file->inode, change->changes))
    return std::nullopt;
  return Reply{.node = request.node, .file = {.after = file->attributes}};
}

// A new name publishes a file, so a crash must not leave that name without the data.
Task<Status> CachingClient::flush_before(const Request& change, CallContext context) {
  if (const auto* link = std::get_if<op::Link>(&change.operation)) co_return co_await flush(link->file, context.cancel);
  const auto* rename = std::get_if<op::Rename>(&change.operation);
  const auto* swap = std::get_if<op::Exchange>(&change.operation);
  if (rename == nullptr && swap == nullptr) co_return co_await flush(change.node, context.cancel);
  if (buffer_.is_empty() && !errors().has_failed_writers()) co_return Status::ok;
  const auto look_up = [&](Node directory, const std::string& name) {
    return call(
        {.file_system = change.file_system, .node = directory, .caller = change.caller, .operation = op::Lookup{name}},
        context);
  };
  const Reply from = co_await look_up(change.node, swap != nullptr ? swap->name : rename->name);
  const Reply to = co_await (swap != nullptr ? look_up(swap->to_directory, swap->to_name)
                                             : look_up(rename->to_directory, rename->to_name));
  if (from.status == Status::unavailable || to.status == Status::unavailable) co_return Status::unavailable;
  Deadline deadline(context_.files.loop(), context.deadline, context.cancel);
  for (const Reply* moved : {&from, &to}) {
    if (!moved->ok() || (moved == &to && swap == nullptr)) continue;
    // The buffer doesn't know which files are below a directory.
    if (moved->file.after->is_directory() && !co_await buffer_.flush_all(deadline.token()))
      co_return Status::unavailable;
    Status status = co_await flush(moved->node, context.cancel);
    // Had its write failed at once, the program would not replace a good file with this one.
    if (status == Status::ok && to.ok()) status = errors().of_writers(moved->node.inode);
    if (status != Status::ok) co_return status;
  }
  co_return Status::ok;
}

Task<Reply> CachingClient::call(Request request, CallContext context) {
  const bool lists_xattrs = std::holds_alternative<op::ListXattrs>(request.operation);
  if (lists_xattrs && buffer_.find_xattr(request.node.inode) != nullptr) {
    if (const Status status = co_await flush(request.node, context.cancel); status != Status::ok)
      co_return Reply{.status = status};
  }
  std::optional<Reply> reply = answer(request);
  if (!reply && request.node.snapshot == 0 &&
      (lists_xattrs || std::holds_alternative<op::GetXattr>(request.operation))) {
    co_await read_xattrs_ahead(request, context);
    reply = answer(request);
  }
  if (!reply) {
    if (context_.write_back && needs_id(request.operation)) {
      if (const Status status = co_await flush_before(request, context); status != Status::ok)
        co_return Reply{.status = status};
    }
    auto* listing = std::get_if<op::ReadDirectory>(&request.operation);
    if (listing != nullptr && find(request.node, kReadLease) != nullptr)
      listing->max_entries = std::max(listing->max_entries, kEntriesReadAhead);
    reply = co_await send(std::move(request), context);
  }
  add_buffered(*reply);
  co_return *std::move(reply);
}

Task<Reply> CachingClient::send(Request request, CallContext context) {
  // The leader recalls none of this client's leases, so it must know of the files that are open under them.
  const uint32_t removals = may_remove_file(request.operation) ? 1 : 0;
  removals_in_flight_ += removals;
  Reply reply;
  if (removals > 0) reply.status = co_await context_.session.report_opens(leases_.claim(), context);
  if (reply.ok()) {
    if (!request.claim.flushes) request.claim = leases_.claim();
    reply = co_await context_.files.call(request, context);
    co_await learn(request, reply);
  }
  removals_in_flight_ -= removals;
  co_return reply;
}

Task<Reply> CachingClient::open(Request request, CallContext context) {
  const bool is_plain = std::holds_alternative<op::Open>(request.operation);
  const LeasedFile* file = is_plain && removals_in_flight_ == 0 ? find(request.node, kNameLease) : nullptr;
  Reply reply;
  if (file != nullptr && file->attributes.links > 0 && context_.session.open_locally(file->inode)) {
    reply = {.node = request.node, .file = {.after = file->attributes}};
  } else {
    request.claim = leases_.claim();
    reply = co_await context_.session.open(request, context);
    co_await learn(request, reply);
  }
  add_buffered(reply);
  co_return reply;
}

Task<void> CachingClient::close_file(Node node, CallContext context) {
  if (context_.write_back && node.snapshot == 0 && context_.session.open_count(node.inode) == 1) {
    leases_.give_up(node.inode, kWriteLease);
    co_await buffer_.flush(node.inode, context.cancel);
  }
  co_await context_.session.close(node, context);
}

Task<Status> CachingClient::flush(Node node, CancelToken cancel) {
  if (node.snapshot != 0 || !buffer_.is_dirty(node.inode)) co_return Status::ok;
  Loop& loop = context_.files.loop();
  Deadline deadline(loop, loop.now() + WriteBuffer::kMaxWait, cancel);
  co_return co_await buffer_.flush(node.inode, deadline.token()) ? Status::ok : Status::unavailable;
}

Task<Reply> CachingClient::read(Request request, uint64_t offset, uint32_t length, mem::BufChain& data,
                                CallContext context) {
  if (co_await flush(request.node, context.cancel) != Status::ok) co_return Reply{.status = Status::unavailable};
  request.claim = leases_.claim();
  request.operation = op::BeginRead();
  Reply reply = co_await context_.files.read(request, offset, length, data, context);
  co_await learn(request, reply);
  co_return reply;
}

Task<Reply> CachingClient::lease_data(Node node, CallContext context) {
  Request request{.file_system = context_.file_system, .node = node, .caller = {.trusted = true}};
  if (find(node, kReadLease) == nullptr) request.operation = op::BeginRead();
  return call(std::move(request), context);
}

Task<Reply> CachingClient::write(Request request, std::optional<uint64_t> offset, mem::BufChain data,
                                 CallContext context) {
  if (const Status status = co_await flush(request.node, context.cancel); status != Status::ok)
    co_return Reply{.status = status};
  request.claim = leases_.claim();
  co_return co_await send_write(std::move(request), offset, std::move(data), context);
}

Task<Reply> CachingClient::send_write(Request request, std::optional<uint64_t> offset, mem::BufChain data,
                                      CallContext context) {
  FileClient& files = context_.files;
  request.operation = op::BeginWrite();
  Reply reply = co_await (offset ? files.write(request, *offset, std::move(data), context)
                                 : files.append(request, std::move(data), context));
  co_await learn(request, reply);
  co_return reply;
}

std::optional<Attributes> CachingClient::buffer(Request request, uint64_t handle, std::optional<uint64_t> offset,
                                                std::string_view data) {
  const LeasedFile* file = find(request.node, kWriteLease);
  if (file == nullptr) return std::nullopt;
  // The buffer must not outlive the session's locks.
  if (request.session.is_zero()) request.session = context_.session.id();
  if (!buffer_.add_write(request, handle, file->attributes, offset, data)) return std::nullopt;
  Attributes attributes = file->attributes;
  buffer_.apply_to(file->inode, attributes);
  return attributes;
}

Task<Reply> CachingClient::send_buffered(Request request, const WriteBuffer::Extent* extent, CancelToken cancel) {
  request.id = context_.files.new_id();  // An attempt that has timed out may have taken effect.
  for (Backoff backoff(context_.files.loop(), {kFlushRetryPause}, Time::never(), cancel);;) {
    Reply reply = co_await try_buffered(request, extent, cancel);
    const bool may_pass = reply.status == Status::unavailable || reply.status == Status::in_grace ||
                          (reply.status == Status::share_denied && extent != nullptr);
    if (!may_pass || !co_await backoff.wait()) co_return reply;
  }
}

Task<Reply> CachingClient::try_buffered(Request request, const WriteBuffer::Extent* extent, CancelToken cancel) {
  const CallContext context{.deadline = context_.files.loop().now() + WriteBuffer::kMaxWait, .cancel = cancel};
  request.claim = leases_.claim();
  request.claim.flushes = true;
  if (extent == nullptr) co_return co_await send(std::move(request), context);
  Result<mem::BufChain> data = co_await context_.pool.alloc_chain(extent->data.size(), mem::Purpose::client, cancel);
  if (!data) co_return Reply{.status = status_of(data.error())};
  mem::copy_payload(context_.pool.copied(), *data, std::as_bytes(std::span(extent->data)));
  const std::optional<uint64_t> offset = extent->appends ? std::nullopt : std::optional(extent->offset);
  co_return co_await send_write(std::move(request), offset, *std::move(data), context);
}

}  // namespace cairn::file
