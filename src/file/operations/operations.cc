#include "file/operations/operations.h"

#include <variant>

#include "file/operations/inodes.h"

namespace cairn::file {
namespace {

FsResult<void> check_file_system(const Call& call) {
  const Header& header = call.transaction.header;
  if (header.destroyed) return Status::stale;
  if (header.sequence == 0 && !std::holds_alternative<op::Format>(call.request.operation)) return Status::stale;
  const uint64_t revision = call.request.exports_revision;
  if (revision != 0 && revision != call.transaction.settings().config.exports_revision) return Status::exports_changed;
  const Id128 session = call.request.session;
  if (!session.is_zero() && call.transaction.settings().find_session(session) == nullptr)
    return Status::session_expired;
  return {};
}

// Leaves them out if the file is gone.
FsResult<void> add_attributes(const Call& call, Node node, std::optional<Attributes>& attributes) {
  const FsResult<File> file = load_file(call.transaction, node, call.request.caller);
  if (file) attributes = file->attributes();
  if (file.status() == Status::not_cached) return Status::not_cached;
  return {};
}

}  // namespace

FsResult<void> run_operation(const Call& call) {
  TRY(check_file_system(call));
  return std::visit([&call](const auto& operation) { return perform(call, operation); }, call.request.operation);
}

FsResult<void> repeat_operation(const Call& call, uint64_t inode) {
  TRY(check_file_system(call));
  call.reply.node = {inode};
  TRY(add_attributes(call, call.reply.node, call.reply.file.after));
  if (call.request.node != call.reply.node) TRY(add_attributes(call, call.request.node, call.reply.directory.after));
  call.reply.holds_locks = true;  // It may, and nothing is lost by saying so.
  const auto* create = std::get_if<op::Create>(&call.request.operation);
  if (create != nullptr && call.reply.file.after) {
    TRY(const File file, load_file(call.transaction, call.reply.node, call.request.caller));
    call.reply.created = !create->reuse || (create->verifier != 0 && create->verifier == file.inode.verifier);
  }
  if (create != nullptr && create->hold) return hold_open(call.transaction, inode, *create->hold);
  return {};
}

FsResult<void> finish_listing(const Call& call) {
  // A snapshot that has been removed meanwhile may have lost entries.
  TRY(check_file_system(call));
  TRY(load_file(call.transaction, call.request.node, call.request.caller));
  const bool wanted = std::get<op::ReadDirectory>(call.request.operation).with_attributes;
  if (!wanted || !call.request.caller.may(kMayExecute, *call.reply.file.after)) return {};
  // As root, so that no entry's ACL has to be loaded.
  const Caller& caller = call.request.caller;
  const Request as_root{.caller = {.trusted = caller.trusted, .sees_unlinked = caller.sees_unlinked}};
  const Call of_entries{call.transaction, as_root, call.reply};
  FsResult<void> all;
  for (DirectoryEntry& entry : call.reply.entries) {
    if (const FsResult<void> added = add_attributes(of_entries, entry.node, entry.attributes); !added) all = added;
  }
  return all;
}

}  // namespace cairn::file
