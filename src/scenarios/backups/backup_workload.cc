#include "scenarios/backups/backup_workload.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "file/catalog.h"
#include "remote/registry.h"
#include "replica/small_or_data.h"

namespace cairn::scenarios {

Task<Result<void>> BackupWorkload::set_up(BackupNode* node) {
  const remote::Remote offsite{.id = Id128::random(rng_),
                               .settings = remote::FakeServer::settings(BackupWorld::kRemote),
                               .sealing_key = BackupWorld::key()};
  CO_TRY(co_await remote::Registry(node->machine.client()).create(offsite, node->context()));
  for (const std::string& name : sources_.volumes) {
    const block::NewVolume wanted{.name = name, .bytes = uint64_t{2} * engine::kChunkBytes + kBackupBytesOfChunk};
    CO_TRY(co_await node->volumes.manager().create(wanted, node->context()));
  }
  for (const std::string& name : sources_.file_systems) {
    CO_TRY(const auto made, co_await file::Catalog(node->files()).create(name, {}, rng_, node->context()));
    file_system_ = made.id;
  }
  for (int i = 0; i < 6; ++i) {
    if (!sources_.volumes.empty()) CO_TRY(co_await write_volume(node));
    if (!sources_.file_systems.empty()) CO_TRY(co_await change_file(node));
  }
  co_return co_await node->manager().create_schedule(world_.plan.schedule, node->context());
}

void BackupWorkload::proceed() {
  BackupNode* const any = world_.node(static_cast<uint32_t>(rng_.below(world_.volumes.size())));
  if (!sources_.file_systems.empty()) start(&BackupWorkload::change_file, any);
  if (!sources_.volumes.empty()) {
    start(&BackupWorkload::write_volume, any);
    if (rng_.chance(1, 10)) start(&BackupWorkload::edit_volume, world_.manager());
  }
  if (rng_.chance(1, 8)) start(&BackupWorkload::start_job, world_.manager());
  if (rng_.chance(1, 20)) start(&BackupWorkload::disturb_job, world_.manager());
}

void BackupWorkload::start(Step step, BackupNode* node) {
  constexpr size_t kRequestsOfNode = 6;
  if (node == nullptr || !node->volumes.connected() || node->volumes.users().running() > kRequestsOfNode) return;
  node->volumes.users().spawn(&BackupWorkload::run, this, step, node);
}

Task<void> BackupWorkload::run(Step step, BackupNode* node) {
  ++in_flight_;
  co_await node->machine.loop().yield();
  (void)co_await (this->*step)(node);
  --in_flight_;
}

// The first or the last page of a block.
uint64_t BackupWorkload::draw_offset(uint64_t chunks) {
  uint64_t offset = rng_.below(chunks) * engine::kChunkBytes;
  offset += rng_.below(kBackupBytesOfChunk / backup::kBlockBytes) * backup::kBlockBytes;
  return offset + (rng_.chance(1, 4) ? backup::kBlockBytes - engine::kPageBytes : 0);
}

// It compresses well, which keeps the bucket cheap to copy.
std::string BackupWorkload::draw_data(size_t bytes) {
  if (rng_.chance(1, 8)) return std::string(bytes, '\0');
  std::string data(bytes, 'x');
  rng_.fill(std::as_writable_bytes(std::span(data)).first(std::min<size_t>(bytes, 400)));
  return data;
}

Task<Result<void>> BackupWorkload::write_volume(BackupNode* node) {
  const auto volume = node->volumes.volume(world_.cluster.any_of(sources_.volumes));
  if (volume == nullptr) co_return Error(Errc::unavailable, "the node does not serve the volume");
  const client::CallContext context = node->context();
  const uint64_t offset = draw_offset(3);
  if (rng_.chance(1, 5)) {
    const uint64_t length =
        offset < engine::kChunkBytes && rng_.chance(1, 2) ? engine::kChunkBytes : backup::kBlockBytes;
    co_return co_await volume->discard({offset / length * length, length}, context);
  }
  const std::string data = draw_data(engine::kPageBytes);
  CO_TRY(auto page,
         co_await replica::metadata_chain(&node->machine.pool(), data, mem::Purpose::client, context.cancel));
  co_return co_await volume->write(offset, std::move(page), context);
}

Task<Result<void>> BackupWorkload::edit_volume(BackupNode* node) {
  block::VolumeManager& manager = node->volumes.manager();
  const std::string& name = world_.cluster.any_of(sources_.volumes);
  if (!manager.catalog().volumes.contains(name)) co_return Error(Errc::unavailable);
  const auto snapshots = manager.catalog().snapshots_of(manager.catalog().volumes.at(name).id);
  const uint64_t dice = rng_.below(6);
  if (dice == 0 || snapshots.empty()) {
    co_return co_await manager.snapshot(std::vector(1, name), world_.new_name("own"), node->context());
  }
  const std::string snapshot = world_.cluster.any_of(snapshots)->name;
  if (dice == 1) co_return co_await manager.remove_snapshot(name, snapshot, node->context());
  if (dice == 2) {
    const uint64_t old_bytes = manager.catalog().volumes.at(name).bytes;
    CO_TRY(co_await manager.resize(name, engine::kChunkBytes + draw_offset(2) + 512, true, node->context()));
    world_.cluster.coverage.hit("backups.volume_resized");
    // Then only the zeroes tell of the shrink.
    if (rng_.chance(1, 2)) CO_TRY(co_await manager.resize(name, old_bytes, true, node->context()));
    co_return Result<void>();
  }
  CO_TRY(co_await manager.roll_back(name, snapshot, node->context()));
  world_.cluster.coverage.hit("backups.volume_rolled_back");
  co_return Result<void>();
}

std::string BackupWorkload::draw_file_name() { return fmt::format("name{}", rng_.below(4)); }

file::Operation BackupWorkload::draw_name_change(file::Node file) {
  const std::string name = draw_file_name();
  switch (rng_.below(7)) {
    case 0:
      return file::op::Create{name, file::FileType::directory};
    case 1:
      return file::op::Create{.name = name, .type = file::FileType::symlink, .target = world_.new_name("target")};
    case 2:
      return file::op::Link{file, name};
    case 3:
    case 4:
      return file::op::Rename{name, world_.cluster.any_of(directories_), draw_file_name()};
    default:
      return file::op::Remove{name, rng_.chance(1, 4)};
  }
}

file::Operation BackupWorkload::draw_inode_change() {
  switch (rng_.below(5)) {
    case 0:
      return file::op::SetXattr{"user.note", world_.new_name(std::string(rng_.below(3000), 'n'))};
    case 1:
      return file::op::SetXattr{"user.note"};
    case 2:
      return file::op::SetAttributes{
          {.mode = static_cast<uint32_t>(rng_.below(010000)), .uid = static_cast<uint32_t>(rng_.below(3))}};
    default:
      return file::op::SetAttributes{{.size = draw_offset(2) + 100}};
  }
}

Task<Result<void>> BackupWorkload::change_file(BackupNode* node) {
  file::FileClient& files = node->files();
  const client::CallContext context = node->context();
  file::Request request{.file_system = file_system_,
                        .node = world_.cluster.any_of(directories_),
                        .operation = file::op::Create{.name = draw_file_name(), .reuse = true}};
  const file::Reply opened = co_await files.call(request, context);
  const uint64_t dice = rng_.below(10);
  if (!opened.ok() || dice < 3) {
    request.operation = draw_name_change(opened.node);
    const file::Reply reply = co_await files.call(request, context);
    if (reply.created && reply.file.after && reply.file.after->is_directory()) directories_.push_back(reply.node);
    co_return Result<void>();
  }
  request.node = opened.node;
  const uint64_t offset = draw_offset(rng_.chance(1, 4) ? 2 : 1);
  if (dice < 5) {
    request.operation = draw_inode_change();
    (void)co_await files.call(request, context);
  } else if (dice == 5) {
    (void)co_await files.punch_hole(request, offset, backup::kBlockBytes, context);
  } else {
    const std::string data = draw_data(1 + rng_.below(engine::kPageBytes));
    CO_TRY(auto chain, co_await replica::metadata_chain(&files.pool(), data, mem::Purpose::client, context.cancel));
    const file::Reply written = co_await files.write(request, offset, std::move(chain), context);
    if (written.ok()) world_.cluster.coverage.hit("backups.file_written");
  }
  co_return Result<void>();
}

backup::JobRequest BackupWorkload::plan_restore(const backup::BackupInfo& from, bool standby) {
  const std::string name = world_.new_name("restored");
  restores[name] = from;
  return {.remote = BackupWorld::kRemote, .what = backup::RestoreRequest{from.id, {.name = name}, standby}};
}

backup::JobRequest BackupWorkload::draw_job() {
  backup::JobRequest request{.remote = BackupWorld::kRemote, .what = backup::PruneRequest()};
  if (world_.model.listed().empty() || rng_.chance(1, 4)) {
    request.what = backup::BackupRequest{.selection = sources_, .full = rng_.chance(1, 4)};
    return request;
  }
  const BackupModel::Listing& listed = world_.model.listed();
  const backup::BackupInfo& info = std::next(listed.begin(), static_cast<ptrdiff_t>(rng_.below(listed.size())))->second;
  const uint64_t dice = rng_.below(8);
  if (info.cluster != world_.cluster.map.cluster) {
    request.what = backup::PruneRequest{.backup = info.id};  // must be refused
  } else if (info.schedule.empty() && dice % 2 == 0) {
    world_.model.allow_removal(info.id);
    request.what = backup::PruneRequest{.backup = info.id};
  } else if (dice < 5 && restores.size() < 2) {
    return plan_restore(info, rng_.chance(1, 2));
  } else if (dice == 5) {
    request.what = backup::VerifyRequest{info.id};
  } else if (dice == 6) {
    // It may be older than the base.
    request.what = backup::BackupRequest{.selection = sources_, .snapshot = info.snapshot.name};
  }
  return request;
}

Task<Result<void>> BackupWorkload::start_job(BackupNode* node) {
  CO_TRY(co_await node->manager().submit(draw_job(), node->context()));
  co_return Result<void>();
}

// Cancels a running job, or resumes a failed restore.
Task<Result<void>> BackupWorkload::disturb_job(BackupNode* node) {
  CO_TRY(const auto jobs, co_await node->manager().jobs(node->context()));
  for (const backup::Job& job : jobs) {
    if (job.state == backup::JobState::running) {
      CO_TRY(co_await node->manager().cancel(job.id, node->context()));
      world_.cluster.coverage.hit("backups.cancelled");
      break;
    }
    if (job.state == backup::JobState::failed && std::holds_alternative<backup::RestoreRequest>(job.request.what)) {
      CO_TRY(co_await node->manager().submit(job.request, node->context()));
      break;
    }
  }
  co_return Result<void>();
}

}  // namespace cairn::scenarios
