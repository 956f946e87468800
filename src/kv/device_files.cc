#include "kv/device_files.h"

#include <chrono>
#include <utility>

#include "base/assert.h"
#include "base/crc32c.h"
#include "base/reason.h"

namespace cairn::kv {
namespace {

// A reactor answers within microseconds. The limit is for one that has stopped.
constexpr std::chrono::milliseconds kLendingPoll{100};
constexpr int kLendingPolls = 100;

Error no_such_file(const std::string& name) { return {Errc::not_found, "no such file: " + name}; }

Error out_of_space() {
  return {Errc::no_space, Reason::metadata_full, "the device has no space left for its metadata store"};
}

}  // namespace

DeviceFiles::DeviceFiles(RawDevice& device, Options options)
    : device_(device), options_(std::move(options)), root_{.device = options_.device}, space_(options_.reserve) {}

Result<std::unique_ptr<DeviceFiles>> DeviceFiles::format(RawDevice& device, Options options) {
  TRY(erase_roots(device, options.spare_root_slot));
  std::unique_ptr<DeviceFiles> files(new DeviceFiles(device, std::move(options)));
  files->changed_ = true;
  return files;
}

Result<std::unique_ptr<DeviceFiles>> DeviceFiles::mount(RawDevice& device, Options options) {
  // After a crash of the process alone, the newest root may be only in the device's cache. It must be durable before
  // space that it frees is overwritten.
  if (!options.read_only) TRY(device.flush());
  std::unique_ptr<DeviceFiles> files(new DeviceFiles(device, std::move(options)));
  const Options& with = files->options_;
  const Result<TableRoot> root = read_root(device, with.device);
  const Result<TableRoot> spare = read_spare_root(device, with.device, with.spare_root_slot);
  const bool uses_spare = spare && (root ? spare->generation > root->generation : root.code() == Errc::corrupt);
  TRY(files->root_, Result<TableRoot>(uses_spare ? spare : root));
  files->keeps_spare_root_ = spare.has_value();
  if (spare && spare->generation != files->root_.generation && !with.read_only) {
    TRY(write_spare_root(device, files->root_, with.spare_root_slot));
    TRY(device.flush());
  }
  TRY(FileTable table, read_table(device, files->root_));
  TRY(files->adopt(std::move(table)));
  // The next commit overwrites the spare root in place, so it must not be the only current one.
  if (uses_spare && !with.read_only) TRY(restore_root(device, files->root_));
  return files;
}

Result<void> DeviceFiles::adopt(FileTable table) {
  bool consistent = true;
  const auto claim = [&](const DeviceExtents& extents) {
    for (const DeviceExtent& extent : extents) consistent = consistent && space_.claim(extent);
  };
  for (const DeviceExtent& extent : table.owned) consistent = consistent && space_.add(extent);
  for (const DeviceExtents& copy : root_.copies) claim(copy);
  for (auto& [name, entry] : table.files) {
    claim(entry.extents);
    claim(entry.redundancy.extents);
    File& file = *files_.emplace(name, std::make_shared<File>()).first->second;
    file.entry = std::move(entry);
    file.committed = true;
  }
  if (!consistent) return Error(Errc::corrupt, "the file table of its metadata store has overlapping extents");
  space_.end_commit(root_.table_bytes);
  return {};
}

Result<void> DeviceFiles::writable() const {
  if (failure_) return *failure_;
  if (options_.read_only) return Error(Errc::permission_denied, "the metadata store is open for reading only");
  return {};
}

Result<void> DeviceFiles::health() const {
  const std::lock_guard lock(mutex_);
  if (failure_) return *failure_;
  return {};
}

Error DeviceFiles::fail(Error why) {
  const std::lock_guard lock(mutex_);
  if (!failure_) failure_ = std::move(why);
  return *failure_;
}

void DeviceFiles::unreference(File& file) {
  ASSERT(file.references > 0);
  if (--file.references > 0) return;
  space_.release(file.entry.extents);
  space_.release(file.entry.redundancy.extents);
  for (const uint32_t crc : file.entry.redundancy.crcs) crc_cache_.erase(crc);
}

void DeviceFiles::drop(File& file) {
  const std::lock_guard lock(mutex_);
  unreference(file);
}

Result<std::unique_ptr<DeviceFiles::Reader>> DeviceFiles::open(const std::string& name) {
  const std::lock_guard lock(mutex_);
  const auto found = files_.find(name);
  if (found == files_.end()) return no_such_file(name);
  ++found->second->references;
  return std::make_unique<Reader>(*this, found->second, found->second->entry);
}

Result<std::unique_ptr<DeviceFiles::Writer>> DeviceFiles::create(const std::string& name, SpacePriority priority) {
  const std::lock_guard lock(mutex_);
  TRY(writable());
  std::shared_ptr<File>& file = files_[name];
  if (file != nullptr) unreference(*file);
  file = std::make_shared<File>();
  ++file->references;
  changed_ = true;
  return std::make_unique<Writer>(*this, file, priority);
}

Result<uint64_t> DeviceFiles::size_of(const std::string& name) const {
  const std::lock_guard lock(mutex_);
  const auto found = files_.find(name);
  if (found == files_.end()) return no_such_file(name);
  return found->second->entry.size;
}

std::vector<std::string> DeviceFiles::list() const {
  const std::lock_guard lock(mutex_);
  std::vector<std::string> names;
  names.reserve(files_.size());
  for (const auto& [name, file] : files_) names.push_back(name);
  return names;
}

Result<void> DeviceFiles::rename(const std::string& from, const std::string& to) {
  const std::lock_guard lock(mutex_);
  TRY(writable());
  auto source = files_.extract(from);
  if (source.empty()) return no_such_file(from);
  std::shared_ptr<File>& target = files_[to];
  if (target != nullptr) unreference(*target);
  target = std::move(source.mapped());
  changed_ = true;
  return {};
}

Result<void> DeviceFiles::remove(const std::string& name) {
  {
    const std::lock_guard lock(mutex_);
    TRY(writable());
    const auto removed = files_.extract(name);
    if (removed.empty()) return no_such_file(name);
    unreference(*removed.mapped());
    changed_ = true;
    if (!space_.wants_commit()) return {};
  }
  return commit();
}

Result<void> DeviceFiles::commit() {
  const std::lock_guard committing(commit_mutex_);
  TRY(commit_once());
  bool has_surplus = false;
  {
    const std::lock_guard lock(mutex_);
    has_surplus = space_.has_surplus();
  }
  // What the first one has freed can be returned by a second one.
  if (has_surplus) TRY(commit_once());
  notify_shards();
  return {};
}

Result<void> DeviceFiles::trim() {
  const auto set_idle = [this](bool idle) {
    const std::lock_guard lock(mutex_);
    space_.set_idle(idle);
  };
  set_idle(true);
  Result<void> committed = commit();
  set_idle(false);
  return committed;
}

Result<void> DeviceFiles::commit_once() {
  TableRoot next{.device = root_.device, .generation = root_.generation + 1};
  std::string bytes;
  {
    const std::lock_guard lock(mutex_);
    TRY(writable());
    if (!changed_ && !space_.wants_commit()) return {};
    space_.begin_commit();
    FileTable table{.owned = space_.owned(), .files = {}};
    for (const auto& [name, file] : files_) table.files.emplace_hint(table.files.end(), name, file->entry);
    bytes = table.encode(next.generation);
    for (DeviceExtents& copy : next.copies) {
      const SpaceEnd end = &copy == &next.copies.front() ? SpaceEnd::low : SpaceEnd::high;
      auto extents = space_.allocate(bytes.size(), SpacePriority::table, end);
      if (!extents) {
        space_.release(next.copies.front());
        changed_ = true;
        return out_of_space();
      }
      copy = *std::move(extents);
    }
    for (const DeviceExtents& copy : root_.copies) space_.release_with_commit(copy);
    for (const auto& [name, file] : files_) file->committed = true;
    changed_ = false;
  }
  const uint64_t spare_slot = keeps_spare_root_ ? options_.spare_root_slot : 0;
  next.table_bytes = bytes.size();
  next.table_crc = crc32c(bytes.data(), bytes.size());
  if (Result<void> written = write_table(device_, next, bytes, spare_slot); !written)
    return fail(std::move(written).error());
  root_ = std::move(next);
  const std::lock_guard lock(mutex_);
  space_.end_commit(bytes.size());
  update_fullness();
  return {};
}

Result<DeviceExtents> DeviceFiles::allocate(uint64_t bytes, SpacePriority priority, SpaceEnd end) {
  bool committed = false;
  for (int poll = 0; poll < kLendingPolls; ++poll) {
    std::unique_lock lock(mutex_);
    TRY(writable());
    auto extents = space_.allocate(bytes, priority, end);
    update_fullness();
    const bool shards_can_lend = lendable_bytes_ > 0;
    lock.unlock();
    notify_shards();
    if (extents) return *std::move(extents);
    if (shards_can_lend) {
      lock.lock();
      space_changed_.wait_for(lock, kLendingPoll,
                              [this] { return space_.shortfall_bytes() == 0 || lendable_bytes_ == 0; });
    } else if (!std::exchange(committed, true)) {
      TRY(commit());  // frees the space of removed files
    } else {
      break;
    }
  }
  return out_of_space();
}

Result<std::string> DeviceFiles::read_file(const std::string& name) {
  TRY(const auto reader, open(name));
  std::string content(reader->size(), '\0');
  TRY(reader->read(0, content));
  return content;
}

Result<void> DeviceFiles::replace_file(const std::string& name, std::string_view content) {
  const std::string temporary = name + ".new";
  TRY(const auto writer, create(temporary));
  TRY(writer->append(content));
  TRY(writer->close());
  TRY(rename(temporary, name));
  return commit();
}

void DeviceFiles::notify_shards() {
  {
    const std::lock_guard lock(mutex_);
    if (!space_.has_returned() && (space_.shortfall_bytes() == 0 || lendable_bytes_ == 0)) return;
  }
  if (options_.on_space_change) options_.on_space_change();
}

void DeviceFiles::update_fullness() {
  const uint64_t available = space_.free_bytes() + lendable_bytes_;
  nearly_full_.store(available < space_.target_bytes(), std::memory_order_relaxed);
  full_.store(available < space_.target_bytes() / 2, std::memory_order_relaxed);
  space_changed_.notify_all();
}

DeviceFiles::Usage DeviceFiles::usage() const {
  const std::lock_guard lock(mutex_);
  return {.used_bytes = space_.used_bytes(),
          .owned_bytes = space_.owned_bytes(),
          .available_bytes = space_.free_bytes() + lendable_bytes_};
}

void DeviceFiles::set_compaction_backlog(uint64_t bytes) {
  {
    const std::lock_guard lock(mutex_);
    space_.set_compaction_backlog(bytes);
    update_fullness();
  }
  notify_shards();
}

uint64_t DeviceFiles::space_for(uint64_t bytes) const {
  const std::lock_guard lock(mutex_);
  bytes += redundancy_bytes(Redundancy::Kind::parity, bytes);
  return bytes + space_.target_for(bytes);
}

DeviceExtents DeviceFiles::owned() const {
  const std::lock_guard lock(mutex_);
  return space_.owned();
}

uint64_t DeviceFiles::shortfall_bytes() const {
  const std::lock_guard lock(mutex_);
  return failure_ ? 0 : space_.shortfall_bytes();
}

void DeviceFiles::add_space(const DeviceExtents& extents) {
  {
    const std::lock_guard lock(mutex_);
    for (const DeviceExtent& extent : extents) {
      const bool added = space_.add(extent);
      ASSERT(added);
    }
    changed_ = true;
    update_fullness();
  }
  notify_shards();
}

DeviceExtents DeviceFiles::take_returned() {
  const std::lock_guard lock(mutex_);
  return space_.take_returned();
}

void DeviceFiles::set_lendable_bytes(uint64_t bytes) {
  const std::lock_guard lock(mutex_);
  lendable_bytes_ = bytes;
  update_fullness();
}

}  // namespace cairn::kv
