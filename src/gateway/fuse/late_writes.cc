#include "gateway/fuse/late_writes.h"

#include <utility>
#include <variant>

namespace cairn::fuse {
namespace {

file::Request related_request(const file::Request& request, file::Node node, file::Operation operation) {
  return {
      .file_system = request.file_system, .node = node, .caller = request.caller, .operation = std::move(operation)};
}

template <typename Move>
std::pair<file::Request, file::Request> lookups_of(const file::Request& request, const Move& move) {
  return {related_request(request, request.node, file::op::Lookup{move.name}),
          related_request(request, move.to_directory, file::op::Lookup{move.to_name})};
}

}  // namespace

void LateWrites::open(file::Descriptor descriptor, bool is_mappable) {
  client_.errors().open(descriptor);
  if (is_mappable) mappable_.insert(descriptor);
}

Task<void> LateWrites::close(file::Descriptor descriptor, CancelToken cancel) {
  mappable_.erase(descriptor);
  while (!cancel.cancelled()) {
    if (co_await client_.flush({descriptor.inode}, cancel) == file::Status::ok) break;
  }
  // Only close() has reported this error, and shells and exiting programs ignore its result.
  const file::Status status = client_.errors().for_close(descriptor);
  if (status != file::Status::ok) note_loss(descriptor.inode, status);
  client_.errors().close(descriptor);
}

void LateWrites::note_page_write(uint64_t inode, file::Status status) {
  ++(status == file::Status::ok ? stored_page_writes_ : failed_page_writes_);
  if (status != file::Status::ok) note_loss(inode, status);
}

Task<void> LateWrites::store_all_pages(CancelSource* done) {
  std::set<uint64_t> inodes;
  for (const file::Descriptor& descriptor : mappable_) inodes.insert(descriptor.inode);
  for (const uint64_t inode : inodes) (void)co_await store_pages(inode, {});
  done->cancel();
}

Task<file::Status> LateWrites::store_pages(uint64_t inode, CancelToken cancel) {
  const auto first = mappable_.lower_bound({inode});
  if (first == mappable_.end() || first->inode != inode) co_return file::Status::ok;
  (void)co_await pages_.write_back(inode, 0, UINT64_MAX);
  co_await pages_.await_page_writes(inode, cancel);
  co_return cancel.cancelled() ? file::Status::unavailable : file::Status::ok;
}

Task<file::Status> LateWrites::prepare(const file::Request& request, client::CallContext call) {
  if (mappable_.empty() && losses_.empty() && !client_.has_dirty_files() && !client_.errors().has_failed_writers())
    co_return file::Status::ok;
  if (const auto* rename = std::get_if<file::op::Rename>(&request.operation)) {
    const auto [source, target] = lookups_of(request, *rename);
    co_return co_await prepare_move(source, target, call);
  }
  if (const auto* swap = std::get_if<file::op::Exchange>(&request.operation)) {
    const auto [one, other] = lookups_of(request, *swap);
    if (const file::Status status = co_await prepare_move(one, other, call); status != file::Status::ok)
      co_return status;
    co_return co_await prepare_move(other, one, call);
  }
  if (const auto* link = std::get_if<file::op::Link>(&request.operation))
    co_return co_await store_pages(link->file.file_id(), call.cancel);
  const auto* change = std::get_if<file::op::SetAttributes>(&request.operation);
  if (change != nullptr && change->changes.mtime) co_return co_await store_pages(request.node.file_id(), call.cancel);
  co_return file::Status::ok;
}

// `source` and `target` are the lookups of the two names.
Task<file::Status> LateWrites::prepare_move(file::Request source, file::Request target, client::CallContext call) {
  const file::Reply moved = co_await client_.call(source, call);
  if (!moved.ok()) co_return moved.status == file::Status::unavailable ? moved.status : file::Status::ok;
  const uint64_t inode = moved.node.file_id();
  if (const file::Status status = co_await store_pages(inode, call.cancel); status != file::Status::ok)
    co_return status;
  // CachingClient's own flush would miss an error that close() moves to losses_ meanwhile.
  if (const file::Status status = co_await client_.flush(moved.node, call.cancel); status != file::Status::ok)
    co_return status;
  // RELEASE is asynchronous, so a writer that has ended may still count as open.
  const file::Status of_writers = client_.errors().of_writers(inode);
  if (of_writers == file::Status::ok && !losses_.contains(inode)) co_return file::Status::ok;
  const file::Reply replaced = co_await client_.call(std::move(target), call);
  if (!replaced.ok()) co_return replaced.status == file::Status::not_found ? file::Status::ok : replaced.status;
  if (of_writers != file::Status::ok) co_return of_writers;
  co_return co_await report_loss(related_request(source, moved.node, file::op::GetAttributes()), call);
}

Task<file::Status> LateWrites::report_loss(file::Request get_attributes, client::CallContext call) {
  const file::Reply reply = co_await client_.call(std::move(get_attributes), call);
  const auto found = losses_.find(reply.node.file_id());
  if (!reply.ok() || found == losses_.end()) co_return reply.status;
  Loss& loss = found->second;
  if (!loss.reported_mtime) loss.reported_mtime = reply.file.after->mtime;
  if (loss.reported_mtime == reply.file.after->mtime) co_return loss.status;
  losses_.erase(found);
  co_return file::Status::ok;
}

}  // namespace cairn::fuse
