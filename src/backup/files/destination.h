// Destination: where one restore job stages its files. The methods have the contracts of Driver's.
#pragma once

#include <memory>
#include <string>

#include "backup/driver.h"
#include "backup/files/access.h"
#include "backup/files/checkpoint.h"

namespace cairn::backup::files {

class Destination {
 public:
  struct Context {
    const Environment& environment;
    file::FileClient& client;
    RestoreTarget target;
    Work work;

    std::string staged_name() const { return std::string(file::kStagedPrefix) + work.job.to_string(); }
    std::string links_name() const { return ".links-" + work.job.to_string(); }
  };

  virtual ~Destination() = default;
  virtual Task<Result<void>> restore(const Restore& from, RestoreCheckpoint& checkpoint) = 0;
  virtual Task<Result<bool>> has_lost_copy() = 0;
  // Only destinations that can be standbys need to know it.
  virtual Task<Result<std::string>> completed_backup() { co_return std::string(); }
  virtual Task<Result<void>> publish() = 0;
  virtual Task<Result<void>> discard() = 0;
};

std::unique_ptr<Destination> make_new_file_system(Destination::Context context);
std::unique_ptr<Destination> make_new_directory(Destination::Context context);

// Makes `access` use the current revision. It is read before the checkpoint is stored, so a deposed leader never gets
// one from after its successor's fence.
Task<Result<void>> adopt_revision(FileAccess& access, RestoreCheckpoint& checkpoint);
// The same with a new revision, which stops the requests of all earlier attempts.
Task<Result<void>> fence_earlier_attempts(FileAccess& access, RestoreCheckpoint& checkpoint);
// Errors: unavailable, after which the next attempt starts over.
Result<void> require_no_loss(const FileAccess& access, const RestorePosition& position);

}  // namespace cairn::backup::files
