#include "tools/bench/nfs_workspace.h"

#include <algorithm>

#include "base/assert.h"
#include "base/units.h"

namespace cairn::bench {
namespace {

constexpr std::string_view kDataFileName = "data";
constexpr std::string_view kFilesDirectoryName = "files";
constexpr uint32_t kPreparationDepth = 64;

}  // namespace

Result<void> NfsWorkspace::open() {
  TRY(top_, mount_.find_or_create_directory(mount_.root(), name_));
  TRY(files_, mount_.find_or_create_directory(top_, kFilesDirectoryName));
  TRY(data_, mount_.find_or_create_file(top_, kDataFileName));
  return count_files();
}

// A binary search, since listing a large directory would disturb the server's caches.
Result<void> NfsWorkspace::count_files() {
  constexpr uint64_t kLargestStep = uint64_t{1} << 32;
  for (uint64_t step = kLargestStep; step > 0; step /= 2) {
    const Result<std::string> found = mount_.lookup(files_, numbered_file_name(file_count_ + step - 1));
    if (!found && found.code() != Errc::not_found) return found.error();
    if (found) file_count_ += step;
  }
  return {};
}

Result<NfsMeasured> NfsWorkspace::measure(const NfsLoad& load) {
  NfsMeasured measured;
  TRY(run_nfs_load(mount_.connection(), load, measured));
  return measured;
}

// So that reads find data, and no write pays for allocation.
Result<void> NfsWorkspace::fill_data(const NfsWorkload& workload) {
  TRY(const uint64_t size, mount_.size_of(data_));
  if (size >= workload.span_bytes) return {};
  const uint64_t block = std::min({uint64_t{mount_.write_bytes_max()}, kMiB, workload.span_bytes});
  TRY(measure({.operation = NfsOperation::write,
               .handle = data_,
               .first_item = size / block,
               .items = (workload.span_bytes - 1) / block + 1 - size / block,
               .order = NfsLoad::Order::once_up,
               .block_bytes = static_cast<uint32_t>(block),
               .depth = 4,
               .sleeps = true,
               .interrupted = interrupted_}));
  return {};
}

Result<NfsMeasured> NfsWorkspace::create_files(NfsLoad load, uint64_t count) {
  load.operation = NfsOperation::create;
  load.order = NfsLoad::Order::once_up;
  load.first_item = file_count_;
  load.items = count;
  NfsMeasured measured;
  const Result<void> created = run_nfs_load(mount_.connection(), load, measured);
  file_count_ += measured.started;
  if (!created) return created.error();
  return measured;
}

Result<NfsMeasured> NfsWorkspace::unlink_files(NfsLoad load, uint64_t count) {
  ASSERT(count <= file_count_);
  load.operation = NfsOperation::unlink;
  load.order = NfsLoad::Order::once_down;
  load.first_item = file_count_ - count;
  load.items = count;
  TRY(NfsMeasured measured, measure(load));
  file_count_ -= count;
  return measured;
}

Result<NfsMeasured> NfsWorkspace::run(const NfsWorkload& workload) {
  NfsLoad load{.operation = workload.operation,
               .handle = moves_data(workload.operation) ? data_ : files_,
               .order = workload.sequential ? NfsLoad::Order::sequential : NfsLoad::Order::random,
               .block_bytes = workload.block_bytes,
               .depth = workload.depth,
               .seconds = workload.seconds,
               .sleeps = workload.sleeps,
               .interrupted = interrupted_};
  if (moves_data(workload.operation)) {
    TRY(fill_data(workload));
    load.items = workload.span_bytes / workload.block_bytes;
    return measure(load);
  }
  if (workload.operation == NfsOperation::create) return create_files(std::move(load), workload.files);
  if (file_count_ < workload.files) {
    TRY(create_files({.handle = files_, .depth = kPreparationDepth, .sleeps = true, .interrupted = interrupted_},
                     workload.files - file_count_));
  }
  if (workload.operation == NfsOperation::unlink) return unlink_files(std::move(load), workload.files);
  load.items = workload.files;
  return measure(load);
}

Result<void> NfsWorkspace::remove() {
  if (top_.empty()) return {};
  TRY(mount_.reconnect());
  if (file_count_ > 0) {
    TRY(unlink_files({.handle = files_, .depth = kPreparationDepth, .sleeps = true, .ignores_missing = true},
                     file_count_));
  }
  TRY(mount_.remove_file(top_, kDataFileName));
  TRY(mount_.remove_directory(top_, kFilesDirectoryName));
  return mount_.remove_directory(mount_.root(), name_);
}

}  // namespace cairn::bench
