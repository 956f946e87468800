// FileUser: a client with a directory of its own in a shared file system. Like a hard NFS mount, it sends each request
// again, through any node, until it has a result. So its model says exactly what every result must be.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "scenarios/cluster/cluster_world.h"
#include "scenarios/files/file_model.h"

namespace cairn::scenarios {

class FileUser {
 public:
  struct Shared {
    ClusterWorld& world;
    Id128 file_system;
    uint64_t common_file = 0;  // which all users lock, write stripes of, and append to
    const FileUser* lock_holder = nullptr;
  };

  FileUser(Shared& shared, uint32_t number);

  bool has_steps() const { return !steps_.empty(); }
  void plan_something();
  // Compares the whole tree and every snapshot with the model.
  void plan_verification();
  // Removes some of what it has. False: nothing is left.
  bool plan_cleanup();
  // Tries the next step on this machine, unless one is in flight.
  void proceed(ClusterMachine& machine);

 private:
  enum class Kind : uint8_t { call, read, write, append, punch, clone };
  using Done = std::function<void(const file::Reply& reply)>;
  struct Step {
    std::string what;
    file::Request request;
    std::optional<file::Status> expected = file::Status::ok;
    Done done{};  // with the expected status; a read's bytes are in Reply::data
    Kind kind = Kind::call;
    FileModel::Fill range{};
    file::Node source{};  // of a clone
    bool pauses = false;  // the next step waits for proceed(), so that a fault can come in between
  };
  struct Snapshot {
    uint32_t number = 0;
    FileModel model;
  };

  Step& add(std::string what, file::Node node, file::Operation operation, Done done = {},
            std::optional<file::Status> expected = file::Status::ok);
  Task<void> attempt(ClusterMachine* machine);
  Task<file::Reply> send(ClusterMachine& machine, const Step& step);

  // 0: there is none.
  uint64_t draw_file(const FileModel& model, bool directory);
  FileModel::Name draw_name();
  FileModel::Fill draw_range();
  void plan_name_change(uint64_t regular);
  void plan_remove(const FileModel::Name& name, bool directory);
  void plan_data_change(uint64_t inode);
  void plan_unstable_writes(uint64_t inode);
  void plan_writes_and_commit(uint64_t inode, const std::vector<FileModel::Fill>& ranges);
  void plan_exchange();
  void plan_acl(uint64_t inode);
  void plan_extension(uint64_t inode);
  void plan_long_punch(uint64_t inode);
  void plan_clone(uint64_t inode);
  void plan_seek(uint64_t inode);
  void plan_read(const FileModel& model, file::Node node, FileModel::Fill range);
  void plan_check(const FileModel& model, file::Node node);
  void plan_snapshot();
  void plan_snapshot_removal();
  void plan_open_or_close(uint64_t inode);
  void plan_lock();
  void plan_stripe_write();
  void plan_stripe_read();
  void plan_append(uint64_t inode, FileModel::Fill range);
  void plan_log_append();
  void plan_log_read();
  Id128 next_change_id();

  Shared& shared_;
  Rng& rng_;
  const std::string name_;
  const Id128 session_;
  uint64_t sequence_ = 0;
  uint64_t changes_ = 0;
  FileModel model_;
  const uint64_t stripe_begin_;
  FileModel::File stripe_{.size = UINT32_MAX};
  std::vector<std::string> log_records_;  // that it has appended to the common file
  std::map<std::string, Snapshot> snapshots_;
  std::map<uint64_t, int64_t> ctimes_;         // the last that was seen of each file
  std::vector<file::Durability> uncommitted_;  // of its writes since the last commit
  std::deque<Step> steps_;
  bool in_flight_ = false;
  bool cleaned_up_ = false;
};

}  // namespace cairn::scenarios
