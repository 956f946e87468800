#include "gateway/fuse/handlers.h"

#include <fcntl.h>
#include <linux/falloc.h>
#include <sys/file.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>

#include "file/acl.h"
#include "gateway/fuse/background_requests.h"

namespace cairn::fuse {
namespace {

namespace op = file::op;
using file::FileType;

FileType type_of(mode_t mode) {
  for (const FileType type :
       {FileType::regular, FileType::block_device, FileType::character_device, FileType::socket, FileType::fifo}) {
    if (mode_of(type) == (mode & S_IFMT)) return type;
  }
  return FileType::none;
}

// Times before 1678 or after 2262 become the nearest that can be stored.
int64_t nanoseconds_of(const timespec& time) {
  constexpr int64_t kLastSecond = INT64_MAX / 1'000'000'000 - 1;
  return std::clamp<int64_t>(time.tv_sec, -kLastSecond, kLastSecond) * 1'000'000'000 + time.tv_nsec;
}

file::AttributeChanges changes_of(const struct stat& wanted, int which) {
  const auto has = [which](int bit) { return (which & bit) != 0; };
  file::AttributeChanges changes;
  if (has(FUSE_SET_ATTR_MODE)) changes.mode = wanted.st_mode;
  if (has(FUSE_SET_ATTR_UID)) changes.uid = wanted.st_uid;
  if (has(FUSE_SET_ATTR_GID)) changes.gid = wanted.st_gid;
  if (has(FUSE_SET_ATTR_SIZE)) changes.size = static_cast<uint64_t>(wanted.st_size);
  if (has(FUSE_SET_ATTR_ATIME)) changes.atime = nanoseconds_of(wanted.st_atim);
  if (has(FUSE_SET_ATTR_MTIME)) changes.mtime = nanoseconds_of(wanted.st_mtim);
  if (has(FUSE_SET_ATTR_ATIME_NOW)) changes.atime = file::AttributeChanges::kNow;
  // The kernel leaves the time of a truncation to the file system, also when the size stays.
  if (has(FUSE_SET_ATTR_MTIME_NOW) || (changes.size && !changes.mtime)) changes.mtime = file::AttributeChanges::kNow;
  return changes;
}

// Other kinds of ACL are among these. Storing one without enforcing it would mislead.
bool is_system_xattr(std::string_view name) { return name.starts_with("system.") && !file::is_acl_name(name); }

file::AttributeChanges initial_mode(fuse_req_t request, mode_t mode) {
  return {.mode = file::mode_with_umask(mode, ::fuse_req_ctx(request)->umask)};
}

file::Lock lock_of(const fuse_file_info& info, const struct flock& range) {
  using Kind = file::Lock::Kind;
  const auto first = static_cast<uint64_t>(range.l_start);
  return {.owner = info.lock_owner,
          .kind = range.l_type == F_UNLCK   ? Kind::none
                  : range.l_type == F_RDLCK ? Kind::shared
                                            : Kind::exclusive,
          .first = first,
          .last = range.l_len == 0 ? UINT64_MAX : first + static_cast<uint64_t>(range.l_len) - 1,
          .pid = static_cast<uint32_t>(range.l_pid)};
}

void negotiate(void* /*handlers*/, fuse_conn_info* connection) {
  // The kernel does these itself. Splicing would need a pipe, and the data is copied into the pool anyway.
  connection->want &= ~static_cast<unsigned>(FUSE_CAP_HANDLE_KILLPRIV | FUSE_CAP_ATOMIC_O_TRUNC | FUSE_CAP_SPLICE_READ);
  connection->want |= connection->capable & FUSE_CAP_AUTO_INVAL_DATA;
  connection->max_write =
      std::min(connection->max_write, 1U << 20);  // more with large pages; an append must fit a chunk
  connection->max_background = BackgroundRequests::kLimit;
  connection->time_gran = 1;
  connection->want |= connection->capable & (FUSE_CAP_POSIX_ACL | FUSE_CAP_DONT_MASK | FUSE_CAP_EXPORT_SUPPORT);
}

}  // namespace

void Handlers::add_name_operations(fuse_lowlevel_ops& table) {
  table.lookup = [](fuse_req_t request, fuse_ino_t parent, const char* name) {
    start(request, &NameHandlers::lookup, parent, std::string(name));
  };
  table.forget = [](fuse_req_t request, fuse_ino_t id, uint64_t lookups) {
    of(request).mount_.forget(id, lookups);
    ::fuse_reply_none(request);
  };
  table.mknod = [](fuse_req_t request, fuse_ino_t parent, const char* name, mode_t mode, dev_t device) {
    op::Create create{.name = name,
                      .type = type_of(mode),
                      .initial = initial_mode(request, mode),
                      .device_major = major(device),
                      .device_minor = minor(device)};
    start(request, &MountState::call, parent, std::move(create), Answer::entry);
  };
  table.mkdir = [](fuse_req_t request, fuse_ino_t parent, const char* name, mode_t mode) {
    start(request, &MountState::call, parent, op::Create{name, FileType::directory, initial_mode(request, mode)},
          Answer::entry);
  };
  table.symlink = [](fuse_req_t request, const char* target, fuse_ino_t parent, const char* name) {
    start(request, &MountState::call, parent, op::Create{.name = name, .type = FileType::symlink, .target = target},
          Answer::entry);
  };
  table.link = [](fuse_req_t request, fuse_ino_t id, fuse_ino_t parent, const char* name) {
    start(request, &MountState::call, parent, op::Link{of(request).mount_.node_of(id), name}, Answer::entry);
  };
  table.unlink = [](fuse_req_t request, fuse_ino_t parent, const char* name) {
    start(request, &MountState::call, parent, op::Remove{name, false}, Answer::nothing);
  };
  table.rmdir = [](fuse_req_t request, fuse_ino_t parent, const char* name) {
    start(request, &MountState::call, parent, op::Remove{name, true}, Answer::nothing);
  };
  table.rename = [](fuse_req_t request, fuse_ino_t parent, const char* name, fuse_ino_t to_parent, const char* to_name,
                    unsigned flags) {
    if (flags == RENAME_EXCHANGE) {
      return start(request, &MountState::call, parent,
                   op::Exchange{name, of(request).mount_.node_of(to_parent), to_name}, Answer::nothing);
    }
    if ((flags & ~unsigned{RENAME_NOREPLACE}) != 0) return of(request).mount_.fail(request, file::Status::invalid);
    start(request, &MountState::call, parent,
          op::Rename{name, of(request).mount_.node_of(to_parent), to_name, flags != 0}, Answer::nothing);
  };
  table.readdir = [](fuse_req_t request, fuse_ino_t id, size_t room, off_t cookie, fuse_file_info* /*info*/) {
    start(request, &NameHandlers::list, id, room, static_cast<uint64_t>(cookie), false);
  };
  table.readdirplus = [](fuse_req_t request, fuse_ino_t id, size_t room, off_t cookie, fuse_file_info* /*info*/) {
    start(request, &NameHandlers::list, id, room, static_cast<uint64_t>(cookie), true);
  };
}

void Handlers::add_attribute_operations(fuse_lowlevel_ops& table) {
  table.getattr = [](fuse_req_t request, fuse_ino_t id, fuse_file_info* info) {
    // The kernel names the open file before a read or a seek, and not for fstat().
    if (info == nullptr) return start(request, &AttributeHandlers::get_attributes, id);
    start(request, &MountState::call, id, op::GetAttributes(), Answer::attributes_for_read);
  };
  table.setattr = [](fuse_req_t request, fuse_ino_t id, struct stat* wanted, int which, fuse_file_info* info) {
    if (info != nullptr || (which & FUSE_SET_ATTR_SIZE) != 0)
      return start(request, &DataHandlers::truncate, id, info != nullptr ? info->fh : 0, changes_of(*wanted, which));
    start(request, &MountState::call, id, op::SetAttributes{changes_of(*wanted, which)}, Answer::attributes);
  };
  table.readlink = [](fuse_req_t request, fuse_ino_t id) {
    start(request, &MountState::call, id, op::ReadLink(), Answer::link_target);
  };
  table.statfs = [](fuse_req_t request, fuse_ino_t id) {
    start(request, &MountState::call, id, op::Describe(), Answer::usage);
  };
  table.getxattr = [](fuse_req_t request, fuse_ino_t id, const char* name, size_t room) {
    if (of(request).part<AttributeHandlers>().is_windows_acl(name))
      return start(request, &AttributeHandlers::get_windows_acl, id, room);
    if (is_system_xattr(name)) return of(request).mount_.fail(request, file::Status::unsupported);
    start(request, &AttributeHandlers::get_xattr, id, op::GetXattr{name}, room);
  };
  table.listxattr = [](fuse_req_t request, fuse_ino_t id, size_t room) {
    if (Notifier::is_own_thread(thread_of(request))) return void(::fuse_reply_err(request, ESTALE));
    start(request, &AttributeHandlers::get_xattr, id, op::ListXattrs(), room);
  };
  table.setxattr = [](fuse_req_t request, fuse_ino_t id, const char* name, const char* value, size_t size, int flags) {
    if (of(request).part<AttributeHandlers>().is_windows_acl(name))
      return start(request, &AttributeHandlers::set_windows_acl, id, std::string(value, size));
    if (is_system_xattr(name)) return of(request).mount_.fail(request, file::Status::unsupported);
    op::SetXattr change{name, std::string(value, size), (flags & XATTR_REPLACE) != 0, (flags & XATTR_CREATE) != 0};
    if (file::is_acl_name(name)) return start(request, &AttributeHandlers::set_acl, id, std::move(change));
    start(request, &MountState::call, id, std::move(change), Answer::nothing);
  };
  table.removexattr = [](fuse_req_t request, fuse_ino_t id, const char* name) {
    start(request, &MountState::call, id, op::SetXattr{name}, Answer::nothing);
  };
}

void Handlers::add_data_operations(fuse_lowlevel_ops& table) {
  table.create = [](fuse_req_t request, fuse_ino_t parent, const char* name, mode_t mode, fuse_file_info* info) {
    start(request, &DataHandlers::open, parent, op::Create{name, FileType::regular, initial_mode(request, mode)},
          *info);
  };
  table.open = [](fuse_req_t request, fuse_ino_t id, fuse_file_info* info) {
    start(request, &DataHandlers::open, id, op::Open(), *info);
  };
  table.read = [](fuse_req_t request, fuse_ino_t id, size_t size, off_t offset, fuse_file_info* info) {
    start(request, &DataHandlers::read, id, *info, static_cast<uint64_t>(offset), static_cast<uint32_t>(size));
  };
  table.write = [](fuse_req_t request, fuse_ino_t id, const char* data, size_t size, off_t offset,
                   fuse_file_info* info) {
    start(request, &DataHandlers::write, id, *info, static_cast<uint64_t>(offset), std::string_view(data, size));
  };
  // Without write-back everything is durable when it is answered. The kernel takes ENOSYS for success, and stops
  // asking.
  table.fsync = [](fuse_req_t request, fuse_ino_t id, int /*only_data*/, fuse_file_info* info) {
    of(request).mount_.write_back ? start(request, &DataHandlers::sync, id, info->fh)
                                  : void(::fuse_reply_err(request, ENOSYS));
  };
  table.flush = [](fuse_req_t request, fuse_ino_t id, fuse_file_info* info) {
    start(request, &DataHandlers::flush, LockOwner(id, info->lock_owner), info->fh);
  };
  table.release = [](fuse_req_t request, fuse_ino_t id, fuse_file_info* info) {
    start(request, &DataHandlers::release, id, info->fh);
  };
  table.getlk = [](fuse_req_t request, fuse_ino_t id, fuse_file_info* info, struct flock* range) {
    start(request, &DataHandlers::test_lock, id, lock_of(*info, *range));
  };
  table.setlk = [](fuse_req_t request, fuse_ino_t id, fuse_file_info* info, struct flock* range, int waits) {
    start(request, &DataHandlers::set_lock, id, info->fh, lock_of(*info, *range),
          DataHandlers::LockMode{.waits = waits != 0});
  };
  // A lock on the whole file, as with NFS.
  table.flock = [](fuse_req_t request, fuse_ino_t id, fuse_file_info* info, int how) {
    struct flock range{};
    range.l_type = (how & LOCK_UN) != 0 ? F_UNLCK : (how & LOCK_SH) != 0 ? F_RDLCK : F_WRLCK;
    info->lock_owner = ~info->lock_owner;  // The kernel gives the open file's OFD locks the same owner.
    start(request, &DataHandlers::set_lock, id, info->fh, lock_of(*info, range),
          DataHandlers::LockMode{.waits = (how & LOCK_NB) == 0, .drops_old = true});
  };
}

void Handlers::add_range_operations(fuse_lowlevel_ops& table) {
  table.lseek = [](fuse_req_t request, fuse_ino_t id, off_t offset, int whence, fuse_file_info* info) {
    if (whence != SEEK_DATA && whence != SEEK_HOLE) return of(request).mount_.fail(request, file::Status::invalid);
    start(request, &RangeHandlers::seek, RangeHandlers::Position{id, info->fh, static_cast<uint64_t>(offset)},
          whence == SEEK_HOLE);
  };
  table.fallocate = [](fuse_req_t request, fuse_ino_t id, int mode, off_t offset, off_t length, fuse_file_info* info) {
    if ((mode & ~(FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) != 0)
      return of(request).mount_.fail(request, file::Status::unsupported);
    start(request, &RangeHandlers::allocate, RangeHandlers::Position{id, info->fh, static_cast<uint64_t>(offset)},
          static_cast<uint64_t>(length), mode);
  };
  table.copy_file_range = [](fuse_req_t request, fuse_ino_t source, off_t source_offset, fuse_file_info* source_info,
                             fuse_ino_t id, off_t offset, fuse_file_info* info, size_t length, int flags) {
    if (flags != 0 || length == 0) return of(request).mount_.fail(request, file::Status::invalid);
    start(request, &RangeHandlers::copy_range,
          RangeHandlers::Position{source, source_info->fh, static_cast<uint64_t>(source_offset)},
          RangeHandlers::Position{id, info->fh, static_cast<uint64_t>(offset)}, length);
  };
}

fuse_lowlevel_ops Handlers::operations() {
  fuse_lowlevel_ops table{};
  table.init = &negotiate;
  add_name_operations(table);
  add_attribute_operations(table);
  add_data_operations(table);
  add_range_operations(table);
  return table;
}

}  // namespace cairn::fuse
