#include "gateway/nfs/v4/service.h"

#include <fmt/format.h>

#include <functional>
#include <ranges>
#include <string_view>

#include "gateway/nfs/v4/operations/operations.h"

namespace cairn::nfs::v4 {
namespace {

// By opcode.
constexpr std::string_view kOperationNames =
    "- - - access close commit create - delegreturn getattr getfh link lock lockt locku lookup lookupp nverify open - "
    "- "
    "open_downgrade putfh putpubfh putrootfh read readdir readlink remove rename - restorefh savefh secinfo setattr - "
    "- "
    "verify write - backchannel_ctl bind_conn_to_session exchange_id create_session destroy_session free_stateid - - - "
    "- - - secinfo_no_name sequence - test_stateid - destroy_clientid reclaim_complete - - - deallocate - - - - - - "
    "seek "
    "- clone getxattr setxattr listxattrs removexattr";

constexpr size_t kWordBytes = 4;
// Of a reply without the data of its first READ. The connection has reserved no memory for more.
constexpr size_t kMaxCopiedReplyBytes = kMaxListingBytes + kMaxHeadBytes;
// Of a call with AUTH_NONE.
constexpr size_t kMinCallHeadBytes = 40;

bool needs_no_session(Opcode opcode) {
  return opcode == Opcode::exchange_id || opcode == Opcode::create_session || opcode == Opcode::destroy_session ||
         opcode == Opcode::bind_conn_to_session || opcode == Opcode::destroy_clientid;
}

Task<Done> perform(Compound& /*compound*/, const args::Refused& operation) { co_return operation.code; }
Task<Done> perform(Compound& /*compound*/, const args::Sequence& /*operation*/) { co_return Code::sequence_pos; }

}  // namespace

// One COMPOUND, from its session's slot to its reply (RFC 8881 sections 2.10.6 and 16.2).
class Service::Exchange {
 public:
  Exchange(Service& service, RpcCall& call, const CompoundArguments& arguments)
      : service_(service), compound_(service.shared_, call, arguments), out_(call.reply), begin_(out_.size()) {
    compound_.written = std::move(call.data);
    count_at_ = out_.u32(0).opaque(arguments.tag).size();
    out_.u32(0);
  }

  Task<void> run();

 private:
  enum class Start : uint8_t { fresh, cached, uncached };

  Outcome<Start> take_slot(const args::Sequence& sequence);
  void release_slot();
  RetryTable::Place place_of(size_t index) const {
    return {compound_.call, compound_.arguments, compound_.written, index};
  }
  void note_retries(const args::Sequence& sequence);
  Task<Done> start(const Operation& operation);
  Done check_reply_size() const;
  void begin_result();
  // False: the compound ends.
  bool end_result(Code code);

  Service& service_;
  Compound compound_;
  XdrWriter& out_;
  const size_t begin_;
  size_t count_at_ = 0;
  size_t result_at_ = 0;  // behind the status of the operation that runs
  const args::Sequence* sequence_ = nullptr;
  Session::Slot* slot_ = nullptr;
};

void Service::Exchange::begin_result() {
  const uint32_t opcode = std::to_underlying(compound_.opcode());
  result_at_ = out_.u32(opcode).u32(0).size();
  if (opcode < service_.operations_.size() && service_.operations_[opcode] != nullptr)
    service_.operations_[opcode]->add();
}

bool Service::Exchange::end_result(Code code) {
  out_.set_u32(count_at_, static_cast<uint32_t>(compound_.index + 1));
  if (code == Code::ok) return true;
  if (code == Code::io || code == Code::delay) service_.failures_.add();
  if (code != Code::denied) out_.truncate(result_at_);
  if (compound_.call.data_at > result_at_) compound_.call.data.clear();
  if (compound_.opcode() == Opcode::setattr) write_bitmap(out_, {});
  for (const size_t at : {begin_, result_at_ - kWordBytes}) out_.set_u32(at, std::to_underlying(code));
  return false;
}

Done Service::Exchange::check_reply_size() const {
  if (!compound_.session) return {};
  const size_t bytes = out_.size() - kWordBytes + xdr_padded(compound_.call.data.size());
  if (bytes > compound_.session->limits.reply_bytes || out_.size() > kMaxCopiedReplyBytes) return Code::rep_too_big;
  if (sequence_->cache_reply && bytes > compound_.session->limits.cached_reply_bytes) return Code::rep_too_big_to_cache;
  return {};
}

void Service::Exchange::note_retries(const args::Sequence& sequence) {
  for (size_t i = 1; i < compound_.arguments.operations.size(); ++i)
    compound_.shared.retries.note(place_of(i), request_id_of(sequence, i));
}

Outcome<Service::Exchange::Start> Service::Exchange::take_slot(const args::Sequence& sequence) {
  const CompoundArguments& arguments = compound_.arguments;
  Outcome<std::shared_ptr<Session>> found = compound_.shared.clients.find_session(compound_.peer, sequence.session);
  if (!found) {
    note_retries(sequence);
    return found.error();
  }
  Session& session = **found;
  if (sequence.slot >= session.slots.size()) return Code::badslot;
  if (arguments.announced_operations > session.limits.operations) return Code::too_many_ops;
  if (kMinCallHeadBytes + compound_.call.arguments.size() + compound_.written.size() > session.limits.request_bytes)
    return Code::req_too_big;
  Session::Slot& slot = session.slots[sequence.slot];
  const size_t hash = std::hash<std::string_view>()(arguments.behind_first) + compound_.call.head.caller.uid;
  const bool is_retry = slot.used && sequence.sequence == slot.sequence;
  if (!is_retry && sequence.sequence != slot.sequence + 1) return Code::seq_misordered;
  if (slot.in_flight) return Code::delay;
  if (is_retry && hash != slot.request_hash) return Code::seq_false_retry;

  sequence_ = &sequence;
  compound_.session = *std::move(found);
  session.client->renewed = compound_.shared.files.loop().now();
  if (is_retry && !slot.reply.empty()) {
    out_.truncate(begin_);
    out_.fixed(slot.reply);
    return Start::cached;
  }
  const auto highest = static_cast<uint32_t>(session.slots.size() - 1);
  out_.fixed(bytes_of(session.id.bytes)).u32(sequence.sequence).u32(sequence.slot).u32(highest).u32(highest);
  out_.u32(session.status_flags());
  TRY(check_reply_size());
  if (is_retry) return Start::uncached;
  slot.sequence = sequence.sequence;
  slot.used = slot.in_flight = true;
  slot.request_hash = hash;
  slot.reply.clear();
  slot_ = &slot;
  ++session.client->calls_in_flight;
  return Start::fresh;
}

void Service::Exchange::release_slot() {
  Client& client = compound_.client();
  --client.calls_in_flight;
  client.renewed = compound_.shared.files.loop().now();
  slot_->in_flight = false;
  if (!sequence_->cache_reply) return;
  const RpcCall& call = compound_.call;
  slot_->reply = out_.bytes().substr(begin_);
  if (call.data.empty()) return;
  std::string data(xdr_padded(call.data.size()), '\0');
  call.data.copy_metadata_to(std::as_writable_bytes(std::span(data).first(call.data.size())));
  slot_->reply.insert(call.data_at - begin_, data);
}

Task<Done> Service::Exchange::start(const Operation& operation) {
  static constexpr args::Refused kOutsideSession{Code::op_not_in_session};
  static constexpr args::Refused kNotAlone{Code::not_only_op};
  compound_.changes = false;
  if (compound_.session) {
    compound_.request_id =
        compound_.shared.retries.take(place_of(compound_.index)).value_or(request_id_of(*sequence_, compound_.index));
  } else if (!std::holds_alternative<args::Refused>(operation.arguments)) {
    if (!needs_no_session(operation.opcode)) return perform(compound_, kOutsideSession);
    if (compound_.arguments.announced_operations > 1) return perform(compound_, kNotAlone);
  }
  return std::visit([this](const auto& arguments) { return perform(compound_, arguments); }, operation.arguments);
}

Task<void> Service::Exchange::run() {
  const CompoundArguments& arguments = compound_.arguments;
  if (arguments.minor_version != 1 && arguments.minor_version != 2)
    co_return out_.set_u32(begin_, std::to_underlying(Code::minor_vers_mismatch));
  const std::vector<Operation>& operations = arguments.operations;
  bool is_retry = false;
  if (const auto* sequence = operations.empty() ? nullptr : std::get_if<args::Sequence>(&operations[0].arguments)) {
    begin_result();
    const Outcome<Start> taken = take_slot(*sequence);
    if ((taken && *taken == Start::cached) || !end_result(taken.code())) co_return;
    is_retry = *taken == Start::uncached;
    compound_.index = 1;
  }
  for (; compound_.index < operations.size(); ++compound_.index) {
    begin_result();
    Done done = is_retry ? Code::retry_uncached_rep : co_await start(operations[compound_.index]);
    if (done) done = check_reply_size();
    // The client will send it again under another sequence number, and it may have taken effect.
    const bool comes_again = done.code() == Code::delay || done.code() == Code::grace || done.code() == Code::expired;
    if (comes_again && compound_.session)
      compound_.shared.retries.note(place_of(compound_.index), compound_.request_id);
    if (!end_result(done.code())) break;
  }
  if (is_retry) note_retries(*sequence_);
  if (slot_ != nullptr) release_slot();
}

Service::Service(const Context& context)
    : shared_{context.files,
              context.pool,
              context.exports,
              context.wall_clock,
              context.cluster,
              context.lease_time,
              context.delegation_policy,
              ClientTable(context.files, context.wall_clock, context.boot_clock, context.registry, context.lease_time),
              RetryTable(context.files.loop()),
              IoMetrics(context.registry)},
      failures_(context.registry.counter("nfs4_failures_total",
                                         "NFSv4 operations that failed with an I/O error or were put off")) {
  size_t opcode = 0;
  for (const auto range : std::views::split(kOperationNames, ' ')) {
    const std::string_view name(range);
    if (name != "-") {
      operations_.at(opcode) = &context.registry.counter("nfs4_operations_total", "NFSv4 operations by name",
                                                         fmt::format("operation=\"{}\"", name));
    }
    ++opcode;
  }
  ASSERT(opcode == operations_.size());
}

Task<void> Service::recall_delegations() {
  shared_.delegation_policy = DelegationPolicy::off;
  return shared_.clients.recall_delegations();
}

Task<void> Service::serve(RpcCall& call) {
  const uint32_t procedure = call.head.procedure;
  std::optional<CompoundArguments> arguments;
  if (procedure == kCompoundProcedure) arguments = read_compound(call.arguments, !call.data.empty());
  if (!arguments) {
    call.data.clear();
    co_return call.accept(procedure == 0                    ? Accept::success
                          : procedure == kCompoundProcedure ? Accept::garbage_arguments
                                                            : Accept::no_procedure);
  }
  call.accept(Accept::success);
  Exchange exchange(*this, call, *arguments);
  co_await exchange.run();
}

}  // namespace cairn::nfs::v4
