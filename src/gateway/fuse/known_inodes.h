// KnownInodes: the inodes that the kernel has, from their first lookup to their last FORGET.
//
// The kernel uses FIFOs, sockets, devices, working directories and O_PATH descriptors without an OPEN, so the leader
// deletes them with their last name. They have no data, and this class answers for them from their last attributes.
#pragma once

#include <cstdint>
#include <unordered_map>

#include "file/cache/caching_client.h"

namespace cairn::fuse {

class KnownInodes {
 public:
  explicit KnownInodes(file::CachingClient& client) : client_(client) {}

  void count_lookup(file::Node node, const file::Attributes& attributes);
  // True: the kernel no longer has the inode, and no reply is about to give it one.
  bool forget(uint64_t id, uint64_t lookups);
  // The id of a snapshot's file is not its inode number.
  file::Node node_of(uint64_t id) const;

  // As CachingClient::call(), but also for an inode that has been deleted.
  Task<file::Reply> call(file::Request request, client::CallContext context);

 private:
  struct Inode {
    file::Node node;
    file::Attributes attributes;
    uint64_t lookups = 0;
    bool has_acl = false;
  };

  file::Reply answer_for_deleted(const file::Request& request);

  file::CachingClient& client_;
  std::unordered_map<uint64_t, Inode> inodes_;
};

}  // namespace cairn::fuse
