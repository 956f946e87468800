#include "gateway/nfs/v4/arguments.h"

#include <algorithm>
#include <utility>

namespace cairn::nfs::v4 {
namespace {

constexpr uint32_t kMaxTestedStates = 256;
constexpr uint32_t kMaxCallbackFlavors = 16;

// The operation refuses one that is too long with the proper status.
std::string_view read_text(XdrReader& reader) { return reader.opaque(kMaxCallBytes); }

PackedAttributes read_packed(XdrReader& reader) { return {read_bitmap(reader), read_text(reader)}; }

Id128 read_session_id(XdrReader& reader) {
  Id128 id;
  reader.fixed(sizeof id).copy(reinterpret_cast<char*>(id.bytes.data()), sizeof id);
  return id;
}

// Its client ID is the session's.
std::string_view read_owner(XdrReader& reader) {
  (void)reader.u64();
  return reader.opaque(kMaxOwnerBytes);
}

ChannelLimits read_channel(XdrReader& reader) {
  (void)reader.u32();  // padding, for RDMA
  const ChannelLimits limits{reader.u32(), reader.u32(), reader.u32(), reader.u32(), reader.u32()};
  if (reader.flag()) (void)reader.u32();  // for RDMA
  return limits;
}

// The first flavor that we have counts.
args::Callbacks read_callbacks(XdrReader& reader) {
  enum Flavor : uint32_t { kNoAuth = 0, kSysAuth = 1, kGssAuth = 6 };
  args::Callbacks callbacks{.program = reader.u32()};
  for (uint32_t left = reader.at_most(kMaxCallbackFlavors); left > 0; --left) {
    const uint32_t flavor = reader.u32();
    const std::string_view body = reader.rest();
    if (flavor == kSysAuth) {
      (void)read_auth_sys(reader);
    } else if (flavor == kGssAuth) {
      (void)reader.u32();
      (void)read_text(reader);
      (void)read_text(reader);
    } else if (flavor != kNoAuth) {
      reader.fail();
    }
    if (flavor != kGssAuth && !callbacks.credentials)
      callbacks.credentials = body.substr(0, body.size() - reader.rest().size());
  }
  return callbacks;
}

Arguments read_exchange_id(XdrReader& reader) {
  enum Protection : uint32_t { kNone, kMachineCredentials, kSecretVerifier };
  const args::ExchangeId exchange{reader.u64(), reader.opaque(kMaxOwnerBytes), reader.u32()};
  // Both kinds need RPCSEC_GSS.
  if (const uint32_t protection = reader.at_most(kSecretVerifier); protection != kNone)
    return args::Refused{protection == kSecretVerifier ? Code::encr_alg_unsupp : Code::inval};
  if (reader.flag()) {
    constexpr size_t kDateBytes = 12;
    (void)read_text(reader);  // The client describes itself.
    (void)read_text(reader);
    (void)reader.fixed(kDateBytes);
  }
  return exchange;
}

args::Create read_create(XdrReader& reader) {
  using file::FileType;
  args::Create create{.type = reader.u32()};
  const auto is = [&create](FileType type) { return create.type == std::to_underlying(type); };
  if (is(FileType::symlink)) create.target = read_text(reader);
  if (is(FileType::block_device) || is(FileType::character_device)) {
    create.device_major = reader.u32();
    create.device_minor = reader.u32();
  }
  create.name = read_text(reader);
  create.attributes = read_packed(reader);
  return create;
}

Arguments read_open(XdrReader& reader) {
  using Open = args::Open;
  enum How : uint32_t { kUnchecked, kGuarded, kExclusive, kExclusiveWithAttributes };
  enum Claim : uint32_t { kName, kPrevious, kDelegated, kDelegatedBefore, kHandle, kDelegatedHandle, kLastClaim };
  constexpr uint32_t kReadDelegation = 1;
  (void)reader.u32();  // Sessions have replaced the owners' sequence numbers.
  Open open{reader.u32(), reader.u32(), read_owner(reader)};
  if (reader.flag()) {
    const uint32_t how = reader.at_most(kExclusiveWithAttributes);
    open.creation = how == kUnchecked ? Open::Creation::unchecked
                    : how == kGuarded ? Open::Creation::guarded
                                      : Open::Creation::exclusive;
    if (how >= kExclusive) open.verifier = std::max<uint64_t>(reader.u64(), 1);
    if (how != kExclusive) open.attributes = read_packed(reader);
  }
  switch (reader.at_most(kLastClaim)) {
    case kName:
      open.name = read_text(reader);
      return open;
    case kPrevious:
      open.claim = Open::Claim::previous;
      open.reclaims_delegation = reader.u32() == kReadDelegation;
      return open;
    case kHandle:
      open.claim = Open::Claim::handle;
      return open;
    case kDelegated:
      open.delegation = read_state_id(reader);
      open.name = read_text(reader);
      return open;
    case kDelegatedHandle:
      open.claim = Open::Claim::handle;
      open.delegation = read_state_id(reader);
      return open;
    default:
      return args::Refused();
  }
}

args::Lock read_lock(XdrReader& reader, Opcode opcode) {
  enum Type : uint32_t { kShared = 1, kExclusive, kSharedBlocking, kExclusiveBlocking };
  const uint32_t type = reader.at_most(kExclusiveBlocking);
  if (type < kShared) reader.fail();
  args::Lock lock;
  if (opcode == Opcode::locku) {
    (void)reader.u32();
    lock.state = read_state_id(reader);
  } else {
    lock.kind = type == kShared || type == kSharedBlocking ? file::Lock::Kind::shared : file::Lock::Kind::exclusive;
  }
  lock.reclaim = opcode == Opcode::lock && reader.flag();
  lock.offset = reader.u64();
  lock.length = reader.u64();
  if (opcode == Opcode::lockt) lock.owner = read_owner(reader);
  if (opcode != Opcode::lock) return lock;
  const bool is_new_owner = reader.flag();
  if (is_new_owner) (void)reader.u32();
  lock.state = read_state_id(reader);
  (void)reader.u32();
  if (is_new_owner) lock.owner = read_owner(reader);
  return lock;
}

args::Write read_write(XdrReader& reader, bool data_apart) {
  args::Write write{read_state_id(reader), reader.u64()};
  write.unstable = reader.at_most(kFileSync) == kUnstable;
  const uint32_t length = reader.u32();
  if (!data_apart) write.data = reader.fixed(length);
  return write;
}

std::optional<Arguments> read_session_operation(XdrReader& reader, Opcode opcode) {
  switch (opcode) {
    case Opcode::sequence: {
      args::Sequence sequence{read_session_id(reader), reader.u32(), reader.u32()};
      (void)reader.u32();  // the highest slot in use
      sequence.cache_reply = reader.flag();
      return sequence;
    }
    case Opcode::exchange_id:
      return read_exchange_id(reader);
    case Opcode::create_session:
      return args::CreateSession{reader.u64(),         reader.u32(),         reader.u32(),
                                 read_channel(reader), read_channel(reader), read_callbacks(reader)};
    case Opcode::destroy_session:
      return args::DestroySession{read_session_id(reader)};
    case Opcode::bind_conn_to_session: {
      const args::BindConnection bind{read_session_id(reader), reader.u32()};
      (void)reader.flag();  // for RDMA
      return bind;
    }
    case Opcode::backchannel_ctl:
      return read_callbacks(reader);
    case Opcode::set_ssv:
      return args::Refused{Code::inval};
    case Opcode::destroy_clientid:
      return args::DestroyClient{reader.u64()};
    case Opcode::reclaim_complete:
      return args::ReclaimComplete{reader.flag()};
    default:
      return std::nullopt;
  }
}

std::optional<Arguments> read_metadata_operation(XdrReader& reader, Opcode opcode) {
  switch (opcode) {
    case Opcode::getfh:
    case Opcode::lookupp:
    case Opcode::putpubfh:
    case Opcode::putrootfh:
    case Opcode::readlink:
    case Opcode::restorefh:
    case Opcode::savefh:
      return args::Nothing();
    case Opcode::putfh:
      return args::PutHandle{reader.opaque(kMaxHandleBytes)};
    case Opcode::lookup:
    case Opcode::secinfo:
      return args::Lookup{read_text(reader)};
    case Opcode::secinfo_no_name:
      return args::SecurityInfo{reader.flag()};
    case Opcode::readdir: {
      const uint64_t cookie = reader.u64();
      (void)reader.u64();  // Cookies stay valid, so they need no verifier.
      (void)reader.u32();  // a hint about the bytes of names alone
      return args::ReadDirectory{cookie, std::min(reader.u32(), kMaxListingBytes), read_bitmap(reader)};
    }
    case Opcode::create:
      return read_create(reader);
    case Opcode::link:
      return args::Link{read_text(reader)};
    case Opcode::remove:
      return args::Remove{read_text(reader)};
    case Opcode::rename:
      return args::Rename{read_text(reader), read_text(reader)};
    case Opcode::access:
      return args::Access{reader.u32()};
    case Opcode::getattr:
      return args::GetAttributes{read_bitmap(reader)};
    case Opcode::setattr:
      return args::SetAttributes{read_state_id(reader), read_packed(reader)};
    case Opcode::verify:
    case Opcode::nverify:
      return args::Verify{read_packed(reader)};
    case Opcode::getxattr:
      return args::GetXattr{read_text(reader)};
    case Opcode::setxattr:
      return args::SetXattr{reader.at_most(args::SetXattr::kReplace), read_text(reader), read_text(reader)};
    case Opcode::removexattr:
      return args::SetXattr{.name = read_text(reader)};
    case Opcode::listxattrs:
      return args::ListXattrs{reader.u64(), reader.u32()};
    default:
      return std::nullopt;
  }
}

Arguments read_file_operation(XdrReader& reader, Opcode opcode, bool& data_apart) {
  switch (opcode) {
    case Opcode::open:
      return read_open(reader);
    case Opcode::open_downgrade: {
      const StateId state = read_state_id(reader);
      (void)reader.u32();
      return args::Downgrade{state, reader.u32(), reader.u32()};
    }
    case Opcode::close:
      (void)reader.u32();
      return args::Close{read_state_id(reader)};
    case Opcode::lock:
    case Opcode::lockt:
    case Opcode::locku:
      return read_lock(reader, opcode);
    case Opcode::delegreturn:
      return args::ReturnDelegation{read_state_id(reader)};
    case Opcode::free_stateid:
      return args::FreeState{read_state_id(reader)};
    case Opcode::test_stateid: {
      args::TestStates test{std::vector<StateId>(reader.at_most(kMaxTestedStates))};
      for (StateId& state : test.states) state = read_state_id(reader);
      return test;
    }
    case Opcode::read:
      return args::Read{read_state_id(reader), reader.u64(), reader.u32()};
    case Opcode::write:
      return read_write(reader, std::exchange(data_apart, false));
    case Opcode::commit:
      return args::Commit{reader.u64(), reader.u32()};
    case Opcode::deallocate:
      return args::Deallocate{read_state_id(reader), reader.u64(), reader.u64()};
    case Opcode::seek:
      return args::Seek{read_state_id(reader), reader.u64(), reader.u32()};
    case Opcode::clone:
      return args::Clone{read_state_id(reader), read_state_id(reader), reader.u64(), reader.u64(), reader.u64()};
    default:
      return args::Refused();
  }
}

Operation read_operation(XdrReader& reader, uint32_t minor_version, bool& data_apart) {
  const auto opcode = static_cast<Opcode>(reader.u32());
  if (!reader.ok()) return {Opcode::illegal, args::Refused{Code::badxdr}};
  if (opcode < Opcode::access || opcode > (minor_version == 1 ? Opcode::reclaim_complete : Opcode::removexattr))
    return {Opcode::illegal, args::Refused{Code::op_illegal}};
  std::optional<Arguments> arguments = read_session_operation(reader, opcode);
  if (!arguments) arguments = read_metadata_operation(reader, opcode);
  if (!arguments) arguments = read_file_operation(reader, opcode, data_apart);
  return {opcode, reader.ok() ? *std::move(arguments) : args::Refused{Code::badxdr}};
}

}  // namespace

std::optional<CompoundArguments> read_compound(std::string_view bytes, bool data_apart) {
  XdrReader reader(bytes);
  CompoundArguments compound{reader.opaque(kMaxTagBytes), reader.u32(), reader.u32()};
  if (!reader.ok()) return std::nullopt;
  const uint32_t count = std::min(compound.announced_operations, kMaxOperations);
  std::vector<Operation>& operations = compound.operations;
  operations.reserve(count);
  while (operations.size() < count) {
    operations.push_back(read_operation(reader, compound.minor_version, data_apart));
    if (operations.size() == 1) compound.behind_first = reader.rest();
    if (std::holds_alternative<args::Refused>(operations.back().arguments)) break;
  }
  return compound;
}

}  // namespace cairn::nfs::v4
