#include "scenarios/files/file_user.h"

#include <algorithm>
#include <array>
#include <bit>
#include <iterator>
#include <utility>

#include "file/acl.h"
#include "file/codec.h"
#include "replica/small_or_data.h"

namespace cairn::scenarios {
namespace {

namespace op = file::op;

// Around the end of inline data and of a chunk, and so far out that a truncation needs a job.
constexpr std::array<uint64_t, 5> kFileWindows = {0, 0, 12 << 10, engine::kChunkBytes - (12 << 10),
                                                  uint64_t{6} * engine::kChunkBytes};
constexpr uint64_t kFileWindowBytes = 24 << 10;
// Neighbours share pages, and the third stripe crosses the end of inline data.
constexpr uint64_t kStripeBytes = 5600;
// The log crosses into the next chunk early. A record is a run of one byte, which names its user and its place.
constexpr uint64_t kLogBegin = uint64_t{2} * engine::kChunkBytes - 5000;
constexpr uint64_t kLogRecordBytes = 2000;
constexpr uint64_t kLogRecordsOfUser = 30;
constexpr uint32_t kEndlessLease = 100'000;

std::string acl_name_of(const FileModel::File& file) {
  return std::string(file.is_directory ? file::kDefaultAcl : file::kAccessAcl);
}

// With the mode 600 of a new file, so that it is inherited unchanged.
std::string acl_naming(uint32_t user) {
  const auto entry = [](uint16_t tag, uint16_t permissions, uint32_t id = UINT32_MAX) {
    return file::encode(tag, permissions, id);
  };
  return file::encode(uint32_t{2}) + entry(1, 6) + entry(2, 4, user) + entry(4, 0) + entry(16, 0) + entry(32, 0);
}

}  // namespace

FileUser::FileUser(Shared& shared, uint32_t number)
    : shared_(shared),
      rng_(shared.world.rng),
      name_(fmt::format("user{}", number)),
      session_(Id128::random(rng_)),
      stripe_begin_(number * kStripeBytes) {
  add("begin session", {}, op::BeginSession{session_, kEndlessLease});
  add("mkdir", {}, op::Create{name_, file::FileType::directory},
      [this](const file::Reply& reply) { model_.files[reply.node.inode] = {.is_directory = true}; });
}

FileUser::Step& FileUser::add(std::string what, file::Node node, file::Operation operation, Done done,
                              std::optional<file::Status> expected) {
  const Id128 id = file::needs_id(operation) ? Id128::random(rng_) : Id128();
  file::Request request{shared_.file_system, node, {.trusted = true}, 0, id, std::move(operation)};
  return steps_.emplace_back(std::move(what), std::move(request), expected, std::move(done));
}

void FileUser::proceed(ClusterMachine& machine) {
  if (!steps_.empty() && !std::exchange(in_flight_, true)) machine.users().spawn(&FileUser::attempt, this, &machine);
}

Task<file::Reply> FileUser::send(ClusterMachine& machine, const Step& step) {
  const auto timeout_ms = static_cast<int64_t>(1 + rng_.below(rng_.chance(1, 4) ? 3 : 2000));
  const client::CallContext context{machine.loop().now() + milliseconds(timeout_ms), machine.users().token()};
  file::FileClient& files = machine.node().files();
  const uint64_t length = step.range.end - step.range.begin;
  if (step.kind == Kind::call) co_return co_await files.call(step.request, context);
  if (step.kind == Kind::punch) co_return co_await files.punch_hole(step.request, step.range.begin, length, context);
  if (step.kind == Kind::clone) co_return co_await files.clone(step.request, {step.source}, context);
  if (step.kind == Kind::read) {
    mem::BufChain data;
    file::Reply reply =
        co_await files.read(step.request, step.range.begin, static_cast<uint32_t>(length), data, context);
    reply.data = replica::metadata_bytes(data);
    co_return reply;
  }
  const std::string bytes(length, step.range.byte);
  auto data = co_await replica::metadata_chain(&machine.pool(), bytes, mem::Purpose::client, context.cancel);
  if (!data) co_return file::Reply{.status = file::Status::unavailable};
  if (step.kind == Kind::append) co_return co_await files.append(step.request, *std::move(data), context);
  co_return co_await files.write(step.request, step.range.begin, *std::move(data), context);
}

Task<void> FileUser::attempt(ClusterMachine* machine) {
  ClusterWorld& world = shared_.world;
  co_await machine->loop().yield();  // A paused process begins nothing.
  while (!steps_.empty() && world.check.ok() && !machine->users().token().cancelled()) {
    const file::Reply reply = co_await send(*machine, steps_.front());
    if (reply.status == file::Status::no_space && world.may_be_full) break;
    // Sometimes the reply is lost on its way to the client.
    if (machine->users().token().cancelled() || reply.status == file::Status::unavailable || rng_.chance(1, 20)) {
      world.coverage.hit("files.sent_again");
      break;
    }
    const Step step = std::move(steps_.front());
    steps_.pop_front();
    const file::Status expected = step.expected.value_or(reply.status);
    if (!world.check.that(reply.status == expected, "{}: {} of inode {} in snapshot {} has status {}, not {}", name_,
                          step.what, step.request.node.inode, step.request.node.snapshot,
                          std::to_underlying(reply.status), std::to_underlying(expected))) {
      break;
    }
    world.coverage.hit("files." + step.what);
    if (step.done && (reply.ok() || !step.expected)) step.done(reply);
    if (step.pauses) break;
  }
  in_flight_ = false;
}

uint64_t FileUser::draw_file(const FileModel& model, bool directory) {
  std::vector<uint64_t> fitting;
  for (const auto& [inode, file] : model.files) {
    if (file.is_directory == directory) fitting.push_back(inode);
  }
  return fitting.empty() ? 0 : fitting[rng_.below(fitting.size())];
}

FileModel::Name FileUser::draw_name() {
  return {draw_file(model_, true), std::string(1, static_cast<char>('a' + rng_.below(3)))};
}

FileModel::Fill FileUser::draw_range() {
  const uint64_t unit = rng_.chance(1, 2) ? 4096 : 1;
  const uint64_t begin =
      kFileWindows.at(rng_.below(kFileWindows.size())) + rng_.below(kFileWindowBytes / 2 / unit) * unit;
  return {begin, begin + (1 + rng_.below(kFileWindowBytes / 2 / unit)) * unit, static_cast<char>(1 + rng_.below(255))};
}

void FileUser::plan_something() {
  const uint64_t regular = draw_file(model_, false);
  const uint64_t dice = rng_.below(regular != 0 ? 75 : 67);
  if (dice >= 67) return plan_unstable_writes(regular);
  if (dice >= 64) return plan_exchange();
  if (dice >= 63) return plan_acl(regular != 0 && rng_.chance(1, 2) ? regular : draw_file(model_, true));
  if (dice >= 60 && regular != 0) return dice == 60 ? plan_extension(regular) : plan_long_punch(regular);
  if (dice >= 52 && log_records_.size() < kLogRecordsOfUser) return plan_log_append();
  if (dice >= 52) return plan_stripe_write();
  if (dice >= 48 && regular != 0) return dice < 51 ? plan_clone(regular) : plan_seek(regular);
  if (dice >= 40) return plan_stripe_write();
  if (regular == 0 || dice < 10) return plan_name_change(regular);
  if (dice < 25) return plan_data_change(regular);
  if (dice < 29) return plan_check(model_, {draw_file(model_, rng_.chance(1, 3))});
  if (dice < 32) return plan_open_or_close(regular);
  if (dice < 35) return plan_lock();
  if (snapshots_.empty() || dice < 36) return snapshots_.size() < 3 ? plan_snapshot() : plan_snapshot_removal();
  const Snapshot& snapshot =
      std::next(snapshots_.begin(), static_cast<ptrdiff_t>(rng_.below(snapshots_.size())))->second;
  if (const uint64_t inode = draw_file(snapshot.model, rng_.chance(1, 3)); inode != 0)
    plan_check(snapshot.model, {inode, snapshot.number});
}

void FileUser::plan_remove(const FileModel::Name& name, bool directory) {
  add(
      "remove", {name.directory}, op::Remove{name.text, directory},
      [this, name](const file::Reply&) { model_.remove(name); }, model_.check_remove(name, directory));
}

void FileUser::plan_name_change(uint64_t regular) {
  const FileModel::Name name = draw_name();
  const file::Status if_new = model_.find(name) == 0 ? file::Status::ok : file::Status::exists;
  const uint64_t dice = rng_.below(10);
  const bool directory = rng_.chance(1, 3);
  if (dice < 4) {
    add(
        "create", {name.directory},
        op::Create{name.text, directory ? file::FileType::directory : file::FileType::regular},
        [this, name, directory](const file::Reply& reply) { model_.add(name, reply.node.inode, directory); }, if_new);
  } else if (dice < 5 && regular != 0 && model_.files.at(regular).links > 0) {
    add(
        "link", {name.directory}, op::Link{{regular}, name.text},
        [this, name, regular](const file::Reply&) { model_.link(name, regular); }, if_new);
  } else if (dice < 7) {
    plan_remove(name, directory);
  } else {
    const FileModel::Name to = draw_name();
    add(
        "rename", {name.directory}, op::Rename{name.text, {to.directory}, to.text},
        [this, name, to](const file::Reply&) { model_.rename(name, to); }, model_.check_rename(name, to));
  }
}

void FileUser::plan_data_change(uint64_t inode) {
  FileModel::File& file = model_.files.at(inode);
  // Overwrites are where a late write or a lost time would show.
  FileModel::Fill range = draw_range();
  if (!file.fills.empty() && file.fills.back().end != UINT64_MAX && rng_.chance(1, 3))
    range = {file.fills.back().begin, file.fills.back().end, range.byte};
  const uint64_t dice = rng_.below(14);
  // Nothing else of this user runs meanwhile, so the model may change first.
  if (dice < 8) {
    Step& step = add("write", {inode}, {}, [this, inode](const file::Reply& reply) {
      shared_.world.check.that(reply.file.after->ctime > ctimes_[inode], "a write leaves the ctime of inode {}", inode);
      ctimes_[inode] = reply.file.after->ctime;
    });
    step.request.id = next_change_id();
    step.kind = Kind::write;
    step.range = range;
    file.fills.push_back(range);
    file.size = std::max(file.size, range.end);
  } else if (dice < 9) {
    Step& step = add("punch", {inode}, {});
    step.request.id = next_change_id();
    step.kind = Kind::punch;
    step.range = range;
    file.fills.push_back({range.begin, range.end, 0});
  } else if (dice < 11) {
    file.truncate(rng_.chance(1, 4) ? 0 : range.begin);
    add("truncate", {inode}, op::SetAttributes{{.size = file.size}});
  } else if (dice < 13) {
    range = {file.size, file.size + (range.end - range.begin), range.byte};
    plan_append(inode, range);
    file.fills.push_back(range);
    file.size = range.end;
  } else {
    file.xattr.assign(1 + range.begin % 5000, range.byte);
    add("set xattr", {inode}, op::SetXattr{"user.a", file.xattr});
  }
  if (rng_.chance(1, 2)) plan_read(model_, {inode}, {range.begin / 8192 * 8192, range.end + 5000});
}

void FileUser::plan_unstable_writes(uint64_t inode) {
  FileModel::File& file = model_.files.at(inode);
  std::vector<FileModel::Fill> ranges(2 + rng_.below(3));
  uint64_t offset = rng_.chance(1, 2) ? file.size : draw_range().begin;
  for (FileModel::Fill& range : ranges) {
    const FileModel::Fill drawn = draw_range();
    range = {offset, offset + (drawn.end - drawn.begin), drawn.byte};
    offset = range.end;
    file.fills.push_back(range);
  }
  file.size = std::max(file.size, offset);
  if (rng_.chance(1, 4)) std::swap(ranges[ranges.size() - 2], ranges.back());
  plan_writes_and_commit(inode, ranges);
}

// Like an NFS client, it writes a range again only if that write was unstable, and the commit has another verifier.
void FileUser::plan_writes_and_commit(uint64_t inode, const std::vector<FileModel::Fill>& ranges) {
  uncommitted_.clear();
  for (const FileModel::Fill& range : ranges) {
    Step& write = add("unstable write", {inode}, {},
                      [this](const file::Reply& reply) { uncommitted_.push_back(reply.durability); });
    write.request.id = next_change_id();
    write.request.stability = file::Stability::unstable;
    write.kind = Kind::write;
    write.range = range;
  }
  steps_.back().pauses = true;
  Step& commit = add("commit", {inode}, op::GetAttributes(), [this, inode, ranges](const file::Reply& reply) {
    std::vector<FileModel::Fill> lost;
    for (size_t i = 0; i < ranges.size(); ++i) {
      if (uncommitted_[i].unstable && uncommitted_[i].verifier != reply.durability.verifier) {
        lost.push_back(ranges[i]);
      } else {
        plan_read(model_, {inode}, ranges[i]);
      }
    }
    if (lost.empty()) return;
    shared_.world.coverage.hit("files.verifier_changed");
    plan_writes_and_commit(inode, lost);
  });
  commit.request.stability = file::Stability::stable;
  commit.pauses = true;
}

void FileUser::plan_exchange() {
  const FileModel::Name first = draw_name();
  const FileModel::Name second = draw_name();
  add(
      "exchange", {first.directory}, op::Exchange{first.text, {second.directory}, second.text},
      [this, first, second](const file::Reply&) { model_.exchange(first, second); },
      model_.check_exchange(first, second));
}

void FileUser::plan_acl(uint64_t inode) {
  FileModel::File& file = model_.files.at(inode);
  file.acl_user = static_cast<uint32_t>(rng_.below(4));
  op::SetXattr change{acl_name_of(file)};
  if (file.acl_user != 0) change.value = acl_naming(file.acl_user);
  add("set acl", {inode}, change);
}

void FileUser::plan_extension(uint64_t inode) {
  FileModel::File& file = model_.files.at(inode);
  const uint64_t size = draw_range().end;
  file.size = std::max(file.size, size);
  add("extend", {inode}, op::Extend{size});
}

// It skips the chunks that are holes. A late copy of it must spare what has been written to them since.
void FileUser::plan_long_punch(uint64_t inode) {
  FileModel::File& file = model_.files.at(inode);
  const uint64_t begin = rng_.chance(1, 2) ? 0 : draw_range().begin;
  if (begin >= file.size) return;
  Step& punch = add("long punch", {inode}, {});
  punch.request.id = next_change_id();
  punch.kind = Kind::punch;
  punch.range = {begin, uint64_t{1} << 40};
  file.fills.push_back({begin, UINT64_MAX, 0});
  Step late = punch;
  plan_data_change(inode);
  steps_.push_back(std::move(late));
  plan_check(model_, {inode});
}

// Of a whole file, which may be in a snapshot, over the beginning of this one.
void FileUser::plan_clone(uint64_t inode) {
  const Snapshot* snapshot = snapshots_.empty() || rng_.chance(2, 3) ? nullptr : &snapshots_.begin()->second;
  const FileModel& model = snapshot == nullptr ? model_ : snapshot->model;
  const file::Node source{draw_file(model, false), snapshot == nullptr ? 0 : snapshot->number};
  if (source.inode == 0 || source == file::Node{inode}) return;
  const FileModel::File& from = model.files.at(source.inode);
  FileModel::File& file = model_.files.at(inode);
  file.fills.push_back({0, from.size, 0});
  for (const FileModel::Fill& fill : from.fills)
    file.fills.push_back({std::min(fill.begin, from.size), std::min(fill.end, from.size), fill.byte});
  std::erase_if(file.fills, [](const FileModel::Fill& fill) { return fill.begin == fill.end; });
  file.size = std::max(file.size, from.size);
  file.fills.push_back({file.size, UINT64_MAX, 0});  // so that no overwrite repeats a range of megabytes
  Step& step = add("clone", {inode}, {});
  step.request.id = Id128::random(rng_);
  step.kind = Kind::clone;
  step.source = source;
  plan_check(model_, {inode});
}

void FileUser::plan_seek(uint64_t inode) {
  const uint64_t offset = draw_range().begin;
  add("seek", {inode}, op::Seek{offset}, [this, inode, offset](const file::Reply& reply) {
    for (const uint64_t window : kFileWindows) {
      const uint64_t begin = std::max(window, offset);
      const uint64_t skipped = std::min(reply.offset - std::min(reply.offset, begin), kFileWindowBytes);
      shared_.world.check.that(model_.files.at(inode).read(begin, skipped).find_first_not_of('\0') == std::string::npos,
                               "a seek from {} in inode {} skips data", offset, inode);
    }
  });
}

void FileUser::plan_read(const FileModel& model, file::Node node, FileModel::Fill range) {
  const std::string expected = model.files.at(node.inode).read(range.begin, range.end - range.begin);
  Step& step = add(node.snapshot == 0 ? "read" : "read snapshot", node, {}, [=, this](const file::Reply& reply) {
    const auto [found, wanted] = std::ranges::mismatch(reply.data, expected);
    shared_.world.check.that(reply.data == expected,
                             "{}: inode {} in snapshot {} differs at {}; {} bytes were read, of {}", name_, node.inode,
                             node.snapshot, range.begin + static_cast<uint64_t>(found - reply.data.begin()),
                             reply.data.size(), expected.size());
  });
  step.kind = Kind::read;
  step.range = range;
}

void FileUser::plan_check(const FileModel& model, file::Node node) {
  const FileModel::File& file = model.files.at(node.inode);
  Check& check = shared_.world.check;
  add("stat", node, op::GetAttributes(), [&, this, node, links = model.links_of(file)](const file::Reply& reply) {
    const file::Attributes& found = *reply.file.after;
    check.that(found.links == links && (file.is_directory || found.size == file.size),
               "inode {} has {} links and {} bytes, not {} and {}", node.inode, found.links, found.size, links,
               file.size);
    check.that(node.snapshot != 0 || found.ctime >= ctimes_[node.inode], "the ctime of inode {} went back", node.inode);
  });
  add(
      "get acl", node, op::GetXattr{acl_name_of(file)},
      [&, node](const file::Reply& reply) {
        check.that(reply.data == acl_naming(file.acl_user), "the ACL of inode {} differs", node.inode);
      },
      file.acl_user == 0 ? file::Status::no_xattr : file::Status::ok);
  if (file.is_directory) {
    add("list", node, op::ReadDirectory{.cookie = 2, .with_attributes = true}, [&, node](const file::Reply& reply) {
      std::map<std::string, uint64_t> listed;
      for (const file::DirectoryEntry& entry : reply.entries)
        listed[entry.name] = entry.attributes ? entry.node.inode : 0;
      check.that(reply.more_entries || (listed == file.entries && listed.size() == reply.entries.size()),
                 "directory {} in snapshot {} lists {} entries that differ from its {}", node.inode, node.snapshot,
                 reply.entries.size(), file.entries.size());
    });
    return;
  }
  add(
      "get xattr", node, op::GetXattr{"user.a"},
      [&, node](const file::Reply& reply) {
        check.that(reply.data == file.xattr, "the xattr of inode {} differs", node.inode);
      },
      file.xattr.empty() ? file::Status::no_xattr : file::Status::ok);
  for (const uint64_t window : std::span(kFileWindows).subspan(1))
    plan_read(model, node, {window, window + kFileWindowBytes});
}

void FileUser::plan_snapshot() {
  const std::string name = fmt::format("{}-{}", name_, ++sequence_);
  add("snapshot", {}, op::CreateSnapshot{name});
  add("find snapshot", {file::kSnapshotsInode}, op::Lookup{name},
      [this, name](const file::Reply& reply) { snapshots_[name] = {reply.node.snapshot, model_}; });
}

void FileUser::plan_snapshot_removal() {
  const auto chosen = std::next(snapshots_.begin(), static_cast<ptrdiff_t>(rng_.below(snapshots_.size())));
  add("remove snapshot", {}, op::RemoveSnapshot{chosen->first});
  add("stat", {file::kRootInode, chosen->second.number}, op::GetAttributes(), {}, file::Status::stale);
  snapshots_.erase(chosen);
}

void FileUser::plan_open_or_close(uint64_t inode) {
  const file::Hold hold{session_, ++sequence_};
  if (rng_.chance(1, 3)) {
    op::RenewSession renewal{hold};
    for (const auto& [number, file] : model_.files) {
      if (file.open) renewal.open_files.push_back({number});
    }
    add("renew", {}, renewal);
  } else if (std::exchange(model_.files.at(inode).open, true)) {
    if (model_.files.at(inode).links == 0) shared_.world.coverage.hit("files.open_and_unlinked");
    add("close", {inode}, op::Close{hold});
    model_.close(inode);
  } else {
    add("open", {inode}, op::Open{hold});
  }
}

void FileUser::plan_lock() {
  const bool unlocks = shared_.lock_holder == this;
  if (unlocks) shared_.lock_holder = nullptr;
  const file::Lock lock{.session = session_, .kind = unlocks ? file::Lock::Kind::none : file::Lock::Kind::exclusive};
  const auto note = [this](const file::Reply& reply) {
    Check& check = shared_.world.check;
    if (!reply.ok()) return void(check.that(reply.status == file::Status::locked, "a lock fails without a conflict"));
    check.that(std::exchange(shared_.lock_holder, this) == nullptr, "two users hold one exclusive lock");
  };
  unlocks ? add("unlock", {shared_.common_file}, op::SetLock{lock})
          : add("lock", {shared_.common_file}, op::SetLock{lock}, note, std::nullopt);
}

Id128 FileUser::next_change_id() {
  return std::bit_cast<Id128>(std::array{++changes_, std::bit_cast<std::array<uint64_t, 2>>(session_)[1]});
}

void FileUser::plan_stripe_write() {
  const uint64_t begin = stripe_begin_ + rng_.below(kStripeBytes);
  Step& step = add("write stripe", {shared_.common_file}, {});
  step.request.id = next_change_id();
  step.kind = Kind::write;
  step.range = {begin, begin + 1 + rng_.below(stripe_begin_ + kStripeBytes - begin),
                static_cast<char>(1 + rng_.below(255))};
  stripe_.fills.push_back(step.range);
  if (rng_.chance(1, 2)) plan_stripe_read();
}

void FileUser::plan_stripe_read() {
  Step& step = add("read stripe", {shared_.common_file}, {}, [this](const file::Reply& reply) {
    std::string found = reply.data;
    found.resize(kStripeBytes);  // The file may end within the stripe.
    shared_.world.check.that(found == stripe_.read(stripe_begin_, kStripeBytes),
                             "{}: its stripe of the common file differs", name_);
  });
  step.kind = Kind::read;
  step.range = {stripe_begin_, stripe_begin_ + kStripeBytes};
}

void FileUser::plan_append(uint64_t inode, FileModel::Fill range) {
  Step& step = add("append", {inode}, {});
  step.request.id = next_change_id();
  step.kind = Kind::append;
  step.range = range;
}

void FileUser::plan_log_append() {
  if (log_records_.empty()) {
    Step& step = add("write", {shared_.common_file}, {});
    step.request.id = next_change_id();
    step.kind = Kind::write;
    step.range = {kLogBegin - 1, kLogBegin, 1};
  }
  const uint64_t mark = 1 + stripe_begin_ / kStripeBytes * kLogRecordsOfUser + log_records_.size();
  ASSERT(mark <= UINT8_MAX);
  const std::string& record = log_records_.emplace_back(1 + rng_.below(kLogRecordBytes), static_cast<char>(mark));
  plan_append(shared_.common_file, {0, record.size(), record.front()});
  if (rng_.chance(1, 4)) plan_log_read();
}

void FileUser::plan_log_read() {
  Step& step = add("read log", {shared_.common_file}, {}, [this](const file::Reply& reply) {
    Check& check = shared_.world.check;
    check.that(!reply.data.contains('\0'), "the log has bytes that nobody has written");
    size_t end = 0;
    for (const std::string& record : log_records_) {
      const size_t at = reply.data.find(record.front());
      if (!check.that(at != std::string::npos && at >= end, "{}: a record of the log is lost or out of order", name_))
        return;
      end = at + record.size();
      check.that(reply.data.compare(at, record.size(), record) == 0 &&
                     reply.data.find(record.front(), end) == std::string::npos,
                 "{}: the record at {} of the log is torn or repeated", name_, at);
    }
  });
  step.kind = Kind::read;
  step.range = {kLogBegin, kLogBegin + UINT8_MAX * kLogRecordBytes};
}

void FileUser::plan_verification() {
  plan_log_read();
  plan_stripe_read();
  for (const auto& [inode, file] : model_.files) plan_check(model_, {inode});
  for (const auto& [name, snapshot] : snapshots_) {
    for (const auto& [inode, file] : snapshot.model.files) plan_check(snapshot.model, {inode, snapshot.number});
  }
}

bool FileUser::plan_cleanup() {
  if (!snapshots_.empty() && rng_.chance(1, 2)) {
    plan_snapshot_removal();
    return true;
  }
  for (const auto& [directory, file] : model_.files) {
    for (const auto& [text, inode] : file.entries) {
      if (!model_.files.at(inode).entries.empty()) continue;
      plan_remove({directory, text}, model_.files.at(inode).is_directory);
      return true;
    }
  }
  if (!snapshots_.empty()) return true;
  if (std::exchange(cleaned_up_, true)) return false;
  add("remove", {}, op::Remove{name_, true});
  add("truncate", {shared_.common_file}, op::SetAttributes{{.size = 0}});
  add("end session", {}, op::EndSession{session_});
  return true;
}

}  // namespace cairn::scenarios
