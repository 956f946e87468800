// counting_disks MOUNT_POINT SCRATCH_FOLDER COUNT BYTES: serves the disks "0", "1", ... as files, until its standard
// input ends. The extended attribute user.counts of each is JSON, and setting user.timing to 1 makes it as slow as a
// hard disk. cairntest/counting_disks.py drives it.
#define FUSE_USE_VERSION 35
#include <fmt/core.h>
#include <fuse_lowlevel.h>
#include <poll.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <deque>
#include <string>
#include <string_view>

#include "disk_model.h"
#include "sparse_image.h"

namespace cairn::testing {
namespace {

using std::chrono::steady_clock;

constexpr fuse_ino_t kFirstInode = FUSE_ROOT_ID + 1;
constexpr double kCacheSeconds = 86'400;

struct Disk {
  explicit Disk(const std::string& folder) : image(folder) {}
  SparseImage image;
  DiskModel model;
};

struct Shelf {
  std::deque<Disk> disks;
  off_t disk_bytes = 0;
};

Shelf& shelf_of(fuse_req_t request) { return *static_cast<Shelf*>(fuse_req_userdata(request)); }
Disk& disk_of(fuse_req_t request, fuse_ino_t inode) { return shelf_of(request).disks.at(inode - kFirstInode); }

struct stat attributes_of(fuse_req_t request, fuse_ino_t inode) {
  struct stat attributes = {};
  attributes.st_ino = inode;
  attributes.st_nlink = 1;
  attributes.st_mode = inode == FUSE_ROOT_ID ? S_IFDIR | 0755 : S_IFREG | 0600;
  attributes.st_size = shelf_of(request).disk_bytes;
  attributes.st_blocks = attributes.st_size / 512;
  return attributes;
}

void on_init(void* /*shelf*/, fuse_conn_info* connection) {
  // The queue must form in the model, not in the kernel.
  connection->max_background = UINT16_MAX;
  connection->congestion_threshold = UINT16_MAX;
  connection->want &= ~unsigned{FUSE_CAP_AUTO_INVAL_DATA};
}

void on_lookup(fuse_req_t request, fuse_ino_t /*parent*/, const char* name) {
  const uint64_t number = std::strtoull(name, nullptr, 10);
  if (name != std::to_string(number) || number >= shelf_of(request).disks.size()) {
    fuse_reply_err(request, ENOENT);
    return;
  }
  const fuse_entry_param entry{.ino = kFirstInode + number,
                               .generation = 0,
                               .attr = attributes_of(request, kFirstInode + number),
                               .attr_timeout = kCacheSeconds,
                               .entry_timeout = kCacheSeconds};
  fuse_reply_entry(request, &entry);
}

void on_getattr(fuse_req_t request, fuse_ino_t inode, fuse_file_info* /*file*/) {
  const struct stat attributes = attributes_of(request, inode);
  fuse_reply_attr(request, &attributes, kCacheSeconds);
}

void on_read(fuse_req_t request, fuse_ino_t inode, size_t length, off_t offset, fuse_file_info* /*file*/) {
  Disk& disk = disk_of(request, inode);
  const auto complete = [=, &disk] {
    std::string data(length, '\0');
    disk.image.read(offset, data) ? fuse_reply_buf(request, data.data(), length) : fuse_reply_err(request, EIO);
  };
  disk.model.submit({false, static_cast<uint64_t>(offset), length, complete}, steady_clock::now());
}

void on_write(fuse_req_t request, fuse_ino_t inode, const char* data, size_t length, off_t offset,
              fuse_file_info* /*file*/) {
  Disk& disk = disk_of(request, inode);
  const bool is_written = disk.image.write(offset, {data, length});
  const auto complete = [=] { is_written ? fuse_reply_write(request, length) : fuse_reply_err(request, EIO); };
  disk.model.submit({true, static_cast<uint64_t>(offset), length, complete}, steady_clock::now());
}

void on_fsync(fuse_req_t request, fuse_ino_t inode, int /*only_data*/, fuse_file_info* /*file*/) {
  disk_of(request, inode).model.flush();
  fuse_reply_err(request, 0);
}

void on_getxattr(fuse_req_t request, fuse_ino_t inode, const char* name, size_t room) {
  if (inode == FUSE_ROOT_ID || std::string_view(name) != "user.counts") {
    fuse_reply_err(request, ENODATA);
    return;
  }
  const DiskModel::Counts& counts = disk_of(request, inode).model.counts();
  const std::string text = fmt::format(
      R"({{"reads":{},"writes":{},"read_bytes":{},"written_bytes":{},"seeks":{},"flushes":{},"busy_us":{}}})",
      counts.reads, counts.writes, counts.read_bytes, counts.written_bytes, counts.seeks, counts.flushes,
      counts.busy_us);
  if (room == 0) {
    fuse_reply_xattr(request, text.size());
  } else {
    room < text.size() ? fuse_reply_err(request, ERANGE) : fuse_reply_buf(request, text.data(), text.size());
  }
}

void on_setxattr(fuse_req_t request, fuse_ino_t inode, const char* name, const char* value, size_t length,
                 int /*flags*/) {
  const bool is_known = inode != FUSE_ROOT_ID && std::string_view(name) == "user.timing";
  if (is_known) disk_of(request, inode).model.set_timing(std::string_view(value, length) == "1");
  fuse_reply_err(request, is_known ? 0 : ENOTSUP);
}

void serve(fuse_session* session, Shelf& shelf) {
  std::array<pollfd, 2> sources{{{fuse_session_fd(session), POLLIN, 0}, {STDIN_FILENO, POLLIN, 0}}};
  fuse_buf buffer{};
  while (sources[1].revents == 0 && fuse_session_exited(session) == 0) {
    const auto now = steady_clock::now();
    auto due = now + std::chrono::milliseconds(999);
    for (Disk& disk : shelf.disks) due = std::min(due, disk.model.advance(now));
    const timespec wait{0, std::chrono::nanoseconds(due - now).count()};
    if (::ppoll(sources.data(), sources.size(), &wait, nullptr) <= 0 || sources[0].revents == 0) continue;
    if (fuse_session_receive_buf(session, &buffer) > 0) fuse_session_process_buf(session, &buffer);
  }
  std::free(buffer.mem);
}

int run(char** arguments) {
  Shelf shelf;
  for (int i = 0; i < std::stoi(arguments[3]); ++i) shelf.disks.emplace_back(arguments[2]);
  shelf.disk_bytes = std::stoll(arguments[4]);
  fuse_lowlevel_ops operations{};
  operations.init = on_init;
  operations.lookup = on_lookup;
  operations.getattr = on_getattr;
  operations.read = on_read;
  operations.write = on_write;
  operations.fsync = on_fsync;
  operations.getxattr = on_getxattr;
  operations.setxattr = on_setxattr;
  fuse_args no_options = FUSE_ARGS_INIT(1, arguments);
  fuse_session* session = fuse_session_new(&no_options, &operations, sizeof operations, &shelf);
  if (session == nullptr || fuse_session_mount(session, arguments[1]) != 0) return 1;
  // A request may be withdrawn between the poll and the read.
  ::fcntl(fuse_session_fd(session), F_SETFL, O_NONBLOCK);
  serve(session, shelf);
  fuse_session_unmount(session);
  fuse_session_destroy(session);
  fuse_opt_free_args(&no_options);
  return 0;
}

}  // namespace
}  // namespace cairn::testing

int main(int count, char** arguments) {
  if (count == 5) return cairn::testing::run(arguments);
  fmt::print(stderr, "usage: counting_disks MOUNT_POINT SCRATCH_FOLDER COUNT BYTES\n");
  return 2;
}
