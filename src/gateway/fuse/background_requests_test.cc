#include "gateway/fuse/background_requests.h"

#include <gtest/gtest.h>
#include <linux/fuse.h>

#include <sstream>

#include "gateway/fuse/kernel_queue.h"

namespace cairn::fuse {
namespace {

constexpr uint64_t kMappedInode = 7;

// Returns the request's id.
uint64_t receive_request(BackgroundRequests& requests, uint32_t opcode, uint32_t write_flags = 0) {
  struct {
    fuse_in_header header;
    fuse_write_in body;
  } message{};
  message.header.opcode = opcode;
  message.header.unique = requests.received() + 1;
  message.header.nodeid = kMappedInode;
  message.body.write_flags = write_flags;
  requests.note_request(&message, sizeof message);
  return message.header.unique;
}

void reply_to_request(BackgroundRequests& requests, uint64_t id) {
  fuse_out_header header{sizeof(fuse_out_header), 0, id};
  requests.note_reply({&header, sizeof header});
}

TEST(BackgroundRequests, OnlyEarlierPageWritesOfTheFileAreAwaited) {
  BackgroundRequests requests;
  receive_request(requests, FUSE_WRITE);
  const uint64_t page = receive_request(requests, FUSE_WRITE, FUSE_WRITE_CACHE);
  const uint64_t then = requests.received();
  receive_request(requests, FUSE_WRITE, FUSE_WRITE_CACHE);
  EXPECT_TRUE(requests.have_pages_arrived(then, false));
  EXPECT_FALSE(requests.have_pages_arrived(then, true));
  EXPECT_TRUE(requests.is_writing_pages(kMappedInode, then));
  EXPECT_FALSE(requests.is_writing_pages(kMappedInode + 1, then));
  reply_to_request(requests, page);
  EXPECT_FALSE(requests.is_writing_pages(kMappedInode, then));
}

TEST(BackgroundRequests, PagesMayBeQueuedBehindStalledReadsButNotBehindEndlessOnes) {
  BackgroundRequests requests;
  for (unsigned i = 0; i < BackgroundRequests::kLimit; ++i) receive_request(requests, FUSE_READ);
  const uint64_t then = requests.received();
  for (uint64_t i = 0; i < BackgroundRequests::kRequestsWithoutPages; ++i) receive_request(requests, FUSE_GETATTR);
  EXPECT_FALSE(requests.have_pages_arrived(then, false));
  reply_to_request(requests, 1);
  EXPECT_FALSE(requests.have_pages_arrived(then, true));
  receive_request(requests, FUSE_READ);
  for (uint64_t i = 0; i < BackgroundRequests::kRequestsWithoutPages; ++i)
    reply_to_request(requests, receive_request(requests, FUSE_READ));
  EXPECT_TRUE(requests.have_pages_arrived(then, true));
}

TEST(BackgroundRequests, LaterPageWritesDoNotProlongAWait) {
  constexpr uint64_t kQueued = 200;
  BackgroundRequests requests;
  receive_request(requests, FUSE_WRITE, FUSE_WRITE_CACHE);
  const uint64_t then = requests.received();
  const uint64_t bound = requests.page_write_bound(kQueued);
  const uint64_t unknown = requests.page_write_bound(read_queue_length(""));
  for (uint64_t i = 0; i < kQueued; ++i) {
    receive_request(requests, FUSE_WRITE);  // It overtakes the queue.
    ASSERT_FALSE(requests.have_pages_arrived(then, true, bound));
    receive_request(requests, FUSE_WRITE, FUSE_WRITE_CACHE);
  }
  EXPECT_TRUE(requests.have_pages_arrived(then, true, bound));
  EXPECT_FALSE(requests.have_pages_arrived(then, true, unknown));
}

TEST(BackgroundRequests, TheQueueIsThatOfTheNewestMountOnTheDirectory) {
  std::istringstream mounts(
      "30 1 0:40 / /mnt/a\\040b rw - autofs systemd-1 rw\n"
      "31 30 0:41 / /mnt/a\\040b rw - fuse.cairn one rw\n"
      "32 1 0:42 / /mnt/a rw - fuse.cairn two rw\n");
  EXPECT_EQ(find_queue_length_file(mounts, "/mnt/a b"), "/sys/fs/fuse/connections/41/waiting");
}

}  // namespace
}  // namespace cairn::fuse
