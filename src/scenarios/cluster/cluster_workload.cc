#include "scenarios/cluster/cluster_workload.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "object/small_data.h"

namespace cairn::scenarios {
namespace {

using OperationKind = Operation::Kind;

constexpr uint32_t kCellBytes = 512;  // at the beginning of a unit
constexpr size_t kMostInFlight = 5;   // for each subject, so that its history is quick to check
constexpr size_t kMostUnknown = 8;
constexpr uint32_t kMostLargeObjects = 6;  // their garbage must fit the smallest disk
constexpr uint32_t kMostFilledChunks = 48;
constexpr Duration kCalmTimeout = seconds(20);
constexpr const char* kSharedBucket = "bucket";

engine::ChunkId filler_chunk(uint32_t number) { return {.bytes = {0x70, static_cast<uint8_t>(number)}}; }

// Every eight bytes are the value.
Task<Result<mem::BufChain>> cell_payload(mem::Pool* pool, uint64_t value, size_t size, CancelToken cancel) {
  CO_TRY(mem::Buf buf, co_await pool->alloc(size, mem::Purpose::client, cancel));
  std::memcpy(buf.writable(), &value, sizeof value);
  for (size_t done = sizeof value; done < size; done *= 2) {
    std::memcpy(buf.writable() + done, buf.data(), std::min(done, size - done));
  }
  co_return mem::BufChain(std::move(buf));
}

}  // namespace

ClusterWorkload::ClusterWorkload(ClusterWorld& world, std::optional<engine::Window> window)
    : world_(world), window_(window), gateway_scope_(world.gateway_loop()) {
  for (uint32_t family = 0; family < 2; ++family) {
    subjects_.push_back({Subject::Type::chunks, family, world.map.group_of_chunk(cell_chunk(family, 0))});
  }
  for (uint32_t group = 0; group < world.shape.groups; ++group) {
    subjects_.push_back({Subject::Type::key, group, engine::GroupId(group)});
  }
  subjects_.push_back({Subject::Type::object, 0});
}

engine::ChunkId ClusterWorkload::cell_chunk(uint32_t subject, uint8_t chunk) const {
  if (!window_) return control::VersionedChunk{.family = subject + 1, .version = chunk + 1U, .number = 0}.id();
  // The two subjects hash into different halves of the window.
  const uint64_t family = engine::kNarrowFamilyMark | uint64_t{*window_} << engine::kWindowShiftInFamily;
  const uint32_t number = engine::kNarrowNumberMark | subject;
  return control::VersionedChunk{.family = family, .version = chunk + 1U, .number = number}.id();
}

engine::GroupId ClusterWorkload::any_used_group() {
  return world_.map.group_of_chunk(cell_chunk(static_cast<uint32_t>(world_.rng.below(2)), 0));
}

engine::GroupId ClusterWorkload::group_of(const Subject& subject, const control::ClusterMap& map) const {
  return subject.type == Subject::Type::chunks ? map.group_of_chunk(cell_chunk(subject.number, 0)) : subject.group;
}

void ClusterWorkload::make_bucket() {
  ClusterMachine& machine = *world_.machines.front();
  const auto made = world_.sim.run(machine.loop(), &object::ObjectStore::create_bucket, &machine.node().objects(),
                                   std::string(kSharedBucket), std::string("owner"), object::CallContext{});
  world_.check.that(made.has_value(), "the bucket can't be made: {}", errc_name(made.code()));
}

ClusterWorkload::Caller ClusterWorkload::caller_of(ClusterMachine* machine) {
  if (machine == nullptr)
    return {nullptr, &world_.gateway_loop(), &world_.gateway(), &world_.gateway_pool(), &gateway_scope_};
  SimReactor& reactor = world_.any_of(machine->reactors());
  return {machine, &machine->loop(), &reactor.client(), &reactor.pool, &machine->users(), &reactor.node->objects()};
}

void ClusterWorkload::fire(uint64_t count) {
  Rng& rng = world_.rng;
  for (uint64_t i = 0; i < count; ++i) {
    Subject& subject = subjects_[rng.below(rng.chance(1, 3) ? 2 : subjects_.size())];
    // A leader's own client takes a shortcut, and is the one that a deposed leader can still serve.
    ClusterMachine* machine = world_.machines[rng.below(world_.machines.size())].get();
    for (const auto& other : world_.machines) {
      if (other->leads(group_of(subject, other->map())) && rng.chance(1, 3)) machine = other.get();
    }
    if (subject.type != Subject::Type::object && rng.chance(1, 3)) machine = nullptr;
    if (machine != nullptr && !machine->running()) continue;
    const Caller caller = caller_of(machine);
    caller.scope->spawn(&ClusterWorkload::perform_later, this, &subject, caller);
  }
}

void ClusterWorkload::fire_at(ClusterMachine& machine, engine::GroupId group) {
  const Caller caller = caller_of(&machine);
  for (Subject& subject : subjects_) {
    if (group_of(subject, machine.map()) != group) continue;
    for (int i = 0; i < 3; ++i) caller.scope->spawn(&ClusterWorkload::perform_later, this, &subject, caller);
  }
}

Task<void> ClusterWorkload::perform_later(Subject* subject, Caller caller) {
  co_await caller.loop->yield();  // a paused process begins nothing
  if (subject->history.in_flight() >= kMostInFlight || caller.scope->token().cancelled()) co_return;
  const bool must_answer = answer_time_.ns > 0 && caller.machine == nullptr;
  const auto timeout_ms = static_cast<int64_t>(1 + world_.rng.below(world_.rng.chance(1, 4) ? 100 : 4000));
  const Operation operation = draw(*subject, caller);
  const Errc code = co_await perform(subject, operation, caller, must_answer ? answer_time_ : milliseconds(timeout_ms));
  const bool answered =
      code == Errc::ok || code == Errc::not_found || code == Errc::already_exists || code == Errc::condition_failed;
  if (must_answer && !caller.scope->token().cancelled()) {
    world_.check.that(answered, "one node has failed, and a call ends with {}:{}", errc_name(code),
                      answered ? "" : world_.describe());
  }
}

Operation ClusterWorkload::draw(const Subject& subject, const Caller& caller) {
  using enum OperationKind;
  Rng& rng = world_.rng;
  Operation operation{.value = ++last_value_};
  if (subject.type == Subject::Type::chunks) {
    constexpr std::array kKinds = {
        read,    read,   read,  read,      write, write, write, compare_and_write, compare_and_write, compare_and_write,
        discard, remove, clone, clone_cell};
    operation.kind = kKinds.at(rng.below(kKinds.size()));
    // A single replica's client repeats these blindly (client.h).
    const bool replicated = caller.client->map().find_group(group_of(subject, caller.client->map()))->replicated();
    if (!replicated && (operation.kind == remove || operation.kind == clone)) operation.kind = write;
    operation.chunk = operation.kind >= remove ? 1 : static_cast<uint8_t>(rng.below(2));
    operation.cell = static_cast<uint8_t>(rng.below(2));
  } else {
    constexpr std::array kKinds = {get, get, write, compare_and_write, compare_and_write};
    operation.kind = kKinds.at(rng.below(kKinds.size()));
  }
  if (operation.kind == write && rng.chance(1, 5)) operation.value = 0;
  operation.expected =
      operation.kind == compare_and_write ? subject.last_seen.at(operation.chunk).at(operation.cell) : 0;
  if (subject.history.unknown() >= kMostUnknown) operation.kind = subject.type == Subject::Type::chunks ? read : get;
  return operation;
}

Task<Errc> ClusterWorkload::perform(Subject* subject, Operation operation, Caller caller, Duration timeout) {
  const Time deadline = caller.loop->now() + timeout;
  const CancelToken cancel = caller.scope->token();
  operation.called_us = world_.sim.now().ns / 1000;
  const size_t number = subject->history.call(operation);
  Answer answer;
  if (subject->type == Subject::Type::chunks) {
    answer = co_await on_chunks(subject, operation, caller, {.deadline = deadline, .cancel = cancel});
  } else if (subject->type == Subject::Type::key) {
    answer = co_await on_key(subject, operation, caller, {.deadline = deadline, .cancel = cancel});
  } else if (operation.kind == OperationKind::get) {
    answer = co_await get_object(subject, caller, {.deadline = deadline, .cancel = cancel});
  } else {
    answer = co_await change_object(subject, operation, caller, {.deadline = deadline, .cancel = cancel});
  }
  world_.sim.trace().event("cluster.answer", subject->number, static_cast<uint64_t>(operation.kind), operation.value,
                           static_cast<uint64_t>(answer.code));
  record(*subject, number, operation, answer);
  co_return answer.code;
}

void ClusterWorkload::record(Subject& subject, size_t number, const Operation& operation, const Answer& answer) {
  const Errc code = answer.code;
  const int64_t now_us = world_.sim.now().ns / 1000;
  const bool reads = operation.kind == OperationKind::read || operation.kind == OperationKind::get;
  const bool is_verdict = code == Errc::not_found || code == Errc::already_exists || code == Errc::condition_failed;
  if (answer.attempted && (code == Errc::ok || is_verdict)) {
    reads ? subject.history.finish_read(number, code, answer.value, now_us)
          : subject.history.finish(number, code, now_us);
    if (code == Errc::ok)
      subject.last_seen.at(operation.chunk).at(operation.cell) = reads ? answer.value : operation.value;
    constexpr std::array kTypes = {"cluster.chunk", "cluster.key", "cluster.object"};
    world_.coverage.hit(kTypes.at(static_cast<size_t>(subject.type)));
    if (code == Errc::ok && operation.kind == OperationKind::clone) world_.coverage.hit("cluster.cloned");
    if (code == Errc::ok && operation.kind == OperationKind::compare_and_write) world_.coverage.hit("cluster.swapped");
  } else if (answer.attempted && !reads && client::outcome_unknown(code)) {
    subject.history.leave_unknown();
    world_.coverage.hit("cluster.outcome_unknown");
  } else {
    subject.history.drop(number);
    world_.coverage.hit(code == Errc::no_space ? "cluster.no_space" : "cluster.failed");
  }
}

uint64_t ClusterWorkload::value_in(const mem::BufChain& data) {
  std::vector<uint64_t> words((data.size() + 7) / 8);
  if (words.empty()) return 0;
  data.copy_metadata_to(std::as_writable_bytes(std::span(words)).first(data.size()));
  const bool whole = std::memcmp(words.data(), words.data() + 1, (words.size() - 1) * sizeof(uint64_t)) == 0;
  world_.check.that(whole, "a read gives parts of different writes, the first of value {}", words.front());
  return words.front();
}

Task<ClusterWorkload::Answer> ClusterWorkload::on_chunks(const Subject* subject, Operation operation, Caller caller,
                                                         client::CallContext context) {
  using enum OperationKind;
  client::Client& client = *caller.client;
  const engine::ChunkId source = cell_chunk(subject->number, 0);
  const engine::ChunkId chunk = cell_chunk(subject->number, operation.chunk);
  const uint32_t offset = operation.cell * engine::kUnitBytes;
  if (operation.kind == read) {
    // A follower may serve a large one.
    auto data =
        co_await client.chunk_read(chunk, offset, operation.value % 3 == 0 ? kCellBytes : engine::kUnitBytes, context);
    if (!data) co_return Answer{.code = data.code()};
    co_return Answer{.code = Errc::ok,
                     .value = value_in(data->split_front(std::min<size_t>(data->size(), kCellBytes)))};
  }
  // Part of a page, a page for the journal, or a unit of its own.
  constexpr std::array<uint32_t, 5> kSizes = {kCellBytes, kCellBytes, engine::kPageBytes, engine::kPageBytes,
                                              engine::kUnitBytes};
  const uint32_t size = operation.kind == write ? kSizes.at(world_.rng.below(kSizes.size())) : kCellBytes;
  auto data = co_await cell_payload(caller.pool, operation.value, size, context.cancel);
  auto expected = co_await cell_payload(caller.pool, operation.expected, kCellBytes, context.cancel);
  if (!data || !expected) co_return Answer{.code = Errc::cancelled, .attempted = false};
  Result<void> done;
  if (operation.kind == write && operation.value == 0) {
    done = co_await client.chunk_zero(chunk, {offset, size}, context);
  } else if (operation.kind == write && size == kCellBytes) {
    done = co_await client.chunk_update(chunk, offset, *std::move(data), context);
  } else if (operation.kind == write) {
    done = co_await client.chunk_write(chunk, offset, *std::move(data), context);
  } else if (operation.kind == compare_and_write) {
    done = co_await client.chunk_compare_and_write(chunk, offset, *std::move(expected), *std::move(data), context);
  } else if (operation.kind == discard) {
    done = co_await client.chunk_discard(chunk, {offset, engine::kUnitBytes}, context);
  } else if (operation.kind == remove) {
    done = co_await client.chunk_delete(chunk, context);
  } else if (operation.kind == clone) {
    done = co_await client.chunk_clone(source, chunk, context);
  } else {
    done = co_await client.chunk_clone_range(source, chunk, {offset, engine::kUnitBytes}, context);
  }
  co_return Answer{.code = done.code()};
}

Task<ClusterWorkload::Answer> ClusterWorkload::on_key(const Subject* subject, Operation operation, Caller caller,
                                                      client::CallContext context) {
  const std::string key = "~shared";
  if (operation.kind == OperationKind::get) {
    const auto value = co_await caller.client->kv_get(subject->group, key, context);
    co_return Answer{.code = value.code(), .value = value && *value ? std::stoull(**value) : 0};
  }
  kv::Batch batch;
  if (operation.kind == OperationKind::compare_and_write) {
    const auto kind = operation.expected == 0 ? kv::Condition::Kind::absent : kv::Condition::Kind::equals;
    batch.conditions.push_back({key, kind, std::to_string(operation.expected)});
  }
  batch.mutations.push_back(
      {key, operation.value == 0 ? std::nullopt : std::optional(std::to_string(operation.value))});
  const auto done = co_await caller.client->kv_batch(subject->group, std::move(batch), mem::Purpose::client, context);
  co_return Answer{.code = done.code()};
}

Task<ClusterWorkload::Answer> ClusterWorkload::get_object(const Subject* subject, Caller caller,
                                                          object::CallContext context) {
  auto reader = co_await caller.objects->open(kSharedBucket, std::to_string(subject->number), nullptr, context);
  if (!reader) co_return Answer{.code = reader.code() == Errc::not_found ? Errc::ok : reader.code()};
  const uint64_t value = std::stoull((*reader)->info().etag);
  const auto data = co_await (*reader)->next();
  if (data) {
    world_.check.that(data->size() == (*reader)->info().size && value_in(*data) == value, "object {} has other bytes",
                      value);
  } else {
    world_.check.that(data.code() != Errc::not_found && data.code() != Errc::corrupt, "the data of object {} is gone",
                      value);
  }
  co_return Answer{.code = Errc::ok, .value = value};
}

Task<ClusterWorkload::Answer> ClusterWorkload::change_object(const Subject* subject, Operation operation, Caller caller,
                                                             object::CallContext context) {
  object::ObjectStore& objects = *caller.objects;
  const std::string key = std::to_string(subject->number);
  if (operation.value == 0) co_return Answer{.code = (co_await objects.remove(kSharedBucket, key, {}, context)).code()};
  const bool large = large_objects_ < kMostLargeObjects && world_.rng.chance(1, 2);
  large_objects_ += large ? 1 : 0;
  auto data =
      co_await cell_payload(caller.pool, operation.value, large ? object::kSmallObjectBytes + 8 : 64, context.cancel);
  if (!data) co_return Answer{.code = data.code(), .attempted = false};
  auto writer = co_await objects.put(kSharedBucket, key, context);
  if (!writer) co_return Answer{.code = writer.code(), .attempted = false};
  if (const auto written = co_await (*writer)->write(*std::move(data)); !written) {
    co_await (*writer)->abort();
    co_return Answer{.code = written.code(), .attempted = false};
  }
  object::Writer::Commit commit{.etag = std::to_string(operation.value)};
  if (operation.kind == OperationKind::compare_and_write) {
    commit.conditions.if_none_match_any = operation.expected == 0;
    if (operation.expected != 0) commit.conditions.if_match = std::to_string(operation.expected);
  }
  const Errc code = (co_await (*writer)->commit(std::move(commit))).code();
  co_return Answer{.code = code == Errc::already_exists || code == Errc::not_found ? Errc::condition_failed : code};
}

void ClusterWorkload::begin_filling() { gateway_scope_.spawn(&ClusterWorkload::fill, this); }

Task<void> ClusterWorkload::fill() {
  while (filled_chunks_ < kMostFilledChunks) {
    auto data = co_await cell_payload(&world_.gateway_pool(), 1, engine::kUnitBytes, gateway_scope_.token());
    if (!data) co_return;
    const client::CallContext context{.deadline = world_.sim.now() + seconds(4), .cancel = gateway_scope_.token()};
    const auto written =
        co_await world_.gateway().chunk_write(filler_chunk(filled_chunks_++), 0, *std::move(data), context);
    if (written.code() == Errc::no_space) world_.coverage.hit("cluster.filled");
    if (!written) co_return;
  }
}

// A write on a connection to a machine's last incarnation could still end with an unknown outcome.
void ClusterWorkload::reach_each_group() {
  for (Subject& subject : subjects_) {
    if (subject.type != Subject::Type::key || !world_.check.ok()) continue;
    const Errc code = world_.sim.run(world_.gateway_loop(), &ClusterWorkload::perform, this, &subject,
                                     Operation{.kind = OperationKind::get}, caller_of(nullptr), kCalmTimeout);
    world_.check.that(code == Errc::ok, "nothing is broken, and a read ends with {}:{}", errc_name(code),
                      code == Errc::ok ? "" : world_.describe());
  }
  for (engine::GroupId group(world_.shape.groups); group.value < world_.map.group_count(); ++group) {
    const auto read = world_.sim.run(world_.gateway_loop(), &client::Client::kv_get, &world_.gateway(), group,
                                     std::string("~shared"), client::CallContext{});
    world_.check.that(read.has_value(), "nothing is broken, and a child can't be read:{}",
                      read ? "" : world_.describe());
  }
}

void ClusterWorkload::delete_filling() {
  for (; filled_chunks_ > 0 && world_.check.ok(); --filled_chunks_) {
    const auto deleted = world_.sim.run(world_.gateway_loop(), &client::Client::chunk_delete, &world_.gateway(),
                                        filler_chunk(filled_chunks_ - 1), client::CallContext{});
    world_.check.that(deleted.has_value(), "a delete fails with {}:{}", errc_name(deleted.code()),
                      deleted ? "" : world_.describe());
  }
}

bool ClusterWorkload::is_idle() const {
  const auto is_busy = [](const auto& machine) { return machine->running() && machine->users().running() > 0; };
  return gateway_scope_.running() == 0 && std::ranges::none_of(world_.machines, is_busy);
}

void ClusterWorkload::cancel() {
  world_.gateway_loop().freeze({});
  world_.sim.run(world_.gateway_loop(), &Scope::close, &gateway_scope_);
}

void ClusterWorkload::must_succeed(Subject& subject, const Operation& operation) {
  if (!world_.check.ok()) return;
  const Caller caller = caller_of(world_.machines[world_.rng.below(world_.machines.size())].get());
  const Errc code = world_.sim.run(caller.machine->loop(), &ClusterWorkload::perform, this, &subject, operation, caller,
                                   kCalmTimeout);
  const bool answered = code == Errc::ok || code == Errc::not_found;
  world_.check.that(answered, "nothing is broken, and a call ends with {}:{}", errc_name(code),
                    answered ? "" : world_.describe());
}

void ClusterWorkload::read_everything() {
  for (Subject& subject : subjects_) {
    if (subject.type != Subject::Type::chunks) {
      must_succeed(subject, {.kind = OperationKind::get});
      continue;
    }
    for (uint8_t i = 0; i < 4; ++i) {
      must_succeed(
          subject,
          {.kind = OperationKind::read, .chunk = static_cast<uint8_t>(i / 2), .cell = static_cast<uint8_t>(i % 2)});
    }
  }
}

// To another key than the shared one, which would hide what a replica has missed of that.
void ClusterWorkload::write_to_each_group() {
  for (uint32_t group = 0; group < world_.map.group_count() && world_.check.ok(); ++group) {
    const auto done = world_.sim.run(world_.gateway_loop(), &client::Client::kv_batch, &world_.gateway(),
                                     engine::GroupId(group), kv::Batch{.conditions = {}, .mutations = {{"~calm", "1"}}},
                                     mem::Purpose::client, client::CallContext{});
    world_.check.that(done.has_value(), "nothing is broken, and a write ends with {}:{}", errc_name(done.code()),
                      done ? "" : world_.describe());
  }
}

void ClusterWorkload::check_histories() {
  constexpr std::array kTypes = {"chunks", "key", "object"};
  for (const Subject& subject : subjects_) {
    if (const auto violation = subject.history.violation()) {
      world_.check.fail("not linearizable: {} {}:{}", kTypes.at(static_cast<size_t>(subject.type)), subject.number,
                        *violation);
    }
  }
}

}  // namespace cairn::scenarios
