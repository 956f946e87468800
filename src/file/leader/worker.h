// Worker: a file system's background work. All of it is in records, so a new leader goes on where the last one stopped.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "file/leader/idle_sessions.h"
#include "file/leader/namespace.h"
#include "file/leader/survivor_search.h"
#include "file/leader/trimmer.h"
#include "file/leader/worker_context.h"

namespace cairn::file {

class Worker {
 public:
  // Until nothing is left to do, or the namespace has failed.
  static Task<void> run(std::shared_ptr<Namespace> space, WorkerRole role);

 private:
  using Step = FsResult<void> (*)(Transaction& transaction, const kv::KeyValue& item);

  Worker(Namespace& space, WorkerRole role) : space_(space), context_(space, role) {}

  Task<Result<void>> pass();
  Task<Result<void>> expire_activity();
  Task<Result<void>> finish_jobs();
  Task<Result<void>> finish_inode(uint64_t inode);

  Task<Result<void>> sweep_history();
  Task<Result<void>> delete_chunks();
  Task<Result<void>> abandon_copies(std::string begin, std::string end);
  // It goes on after a chunk that can't be deleted, and returns that error.
  Task<Result<void>> delete_scheduled(std::string begin, std::string end);
  Task<void> await_copies();
  Task<void> probe_groups(const kv::ScanResult& queued);
  Task<void> delete_chunk(Id128 chunk, Result<void>* result);
  Task<Result<void>> purge();

  // Gives each stored record of a range to `step`, a page in each transaction.
  Task<Result<void>> for_each(std::string begin, std::string end, Step step);
  Task<Result<void>> for_each(char kind, Step step);
  Task<Result<bool>> has_any(char kind);

  Namespace& space_;
  WorkerContext context_;
  IdleSessions idle_sessions_{context_};
  Trimmer trimmer_{context_};
  SurvivorSearch survivors_{context_, space_.missing_chunks_};
  bool has_activity_ = false;
};

}  // namespace cairn::file
