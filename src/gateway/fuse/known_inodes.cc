#include "gateway/fuse/known_inodes.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "file/acl.h"

namespace cairn::fuse {
namespace {

bool is_about_acl(const file::Operation& operation) {
  const auto* get = std::get_if<file::op::GetXattr>(&operation);
  const auto* set = std::get_if<file::op::SetXattr>(&operation);
  return (get != nullptr && file::is_acl_name(get->name)) || (set != nullptr && file::is_acl_name(set->name));
}

void apply_changes(const file::AttributeChanges& changes, file::Attributes& attributes) {
  attributes.ctime = SystemWallClock().unix_ns();
  const auto time_of = [&](int64_t time) { return time == file::AttributeChanges::kNow ? attributes.ctime : time; };
  attributes.mode = changes.mode.value_or(attributes.mode) & 07777;
  attributes.uid = changes.uid.value_or(attributes.uid);
  attributes.gid = changes.gid.value_or(attributes.gid);
  attributes.atime = time_of(changes.atime.value_or(attributes.atime));
  attributes.mtime = time_of(changes.mtime.value_or(attributes.mtime));
}

}  // namespace

void KnownInodes::count_lookup(file::Node node, const file::Attributes& attributes) {
  Inode& inode = inodes_[node.file_id()];
  inode = {node, attributes, inode.lookups + 1, inode.has_acl};
}

bool KnownInodes::forget(uint64_t id, uint64_t lookups) {
  const auto found = inodes_.find(id);
  if (found == inodes_.end()) return false;
  found->second.lookups -= std::min(found->second.lookups, lookups);
  if (found->second.lookups > 0) return false;
  inodes_.erase(found);
  return true;
}

file::Node KnownInodes::node_of(uint64_t id) const {
  const auto found = inodes_.find(id);
  return found == inodes_.end() ? file::Node{id} : found->second.node;
}

Task<file::Reply> KnownInodes::call(file::Request request, client::CallContext context) {
  file::Reply reply = co_await client_.call(request, context);
  if (const auto found = inodes_.find(reply.node.file_id()); found != inodes_.end() && reply.file.after)
    found->second.attributes = *reply.file.after;
  if (reply.ok() && is_about_acl(request.operation) && inodes_.contains(request.node.file_id()))
    inodes_.at(request.node.file_id()).has_acl = true;
  if (reply.status != file::Status::stale || request.node.snapshot != 0) co_return reply;
  // A file system that has been removed must not look empty.
  file::Request of_root = request;
  of_root.node = {};
  const bool wants_usage = std::holds_alternative<file::op::Describe>(request.operation);
  if (!wants_usage) of_root.operation = file::op::GetAttributes();
  reply = co_await client_.call(std::move(of_root), context);
  co_return reply.ok() && !wants_usage ? answer_for_deleted(request) : reply;
}

file::Reply KnownInodes::answer_for_deleted(const file::Request& request) {
  const auto found = inodes_.find(request.node.inode);
  if (found == inodes_.end()) return {.status = file::Status::stale};
  file::Attributes& attributes = found->second.attributes;
  // It may have been written since. A stat() that has raced with the file's replacement must resolve its path again.
  if (attributes.type == file::FileType::regular && attributes.links > 0) return {.status = file::Status::stale};
  const file::Operation& operation = request.operation;
  if (std::holds_alternative<file::op::Lookup>(operation) || std::holds_alternative<file::op::Create>(operation))
    return {.status = file::Status::not_found};
  if (const auto* xattr = std::get_if<file::op::GetXattr>(&operation)) {
    // Without its ACL, the mode could let others open a FIFO.
    return {.status =
                found->second.has_acl && file::is_acl_name(xattr->name) ? file::Status::stale : file::Status::no_xattr};
  }
  if (const auto* change = std::get_if<file::op::SetAttributes>(&operation)) {
    apply_changes(change->changes, attributes);
  } else if (!std::holds_alternative<file::op::GetAttributes>(operation) &&
             !std::holds_alternative<file::op::ListXattrs>(operation) &&
             !std::holds_alternative<file::op::ReadDirectory>(operation)) {
    return {.status = file::Status::stale};
  }
  attributes.links = 0;
  return {.node = request.node, .file = {.after = attributes}};
}

}  // namespace cairn::fuse
