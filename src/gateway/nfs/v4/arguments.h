// The operations of a COMPOUND, decoded. Their strings refer to the call's bytes.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <variant>
#include <vector>

#include "base/id.h"
#include "file/types.h"
#include "gateway/nfs/v4/wire.h"

namespace cairn::nfs::v4 {

// fattr4. Its values are decoded by the operation, since their errors are the operation's.
struct PackedAttributes {
  Bitmap mask{};
  std::string_view values{};
};

struct ChannelLimits {
  uint32_t request_bytes = 0;
  uint32_t reply_bytes = 0;
  uint32_t cached_reply_bytes = 0;
  uint32_t operations = 0;
  uint32_t slots = 0;
};

// Operations with the same arguments share a type.
namespace args {

// It is malformed, unknown or not supported, and the compound ends with it.
struct Refused {
  Code code = Code::notsupp;
};
struct Nothing {};

struct Sequence {
  Id128 session{};
  uint32_t sequence = 0;
  uint32_t slot = 0;
  bool cache_reply = false;
};
struct ExchangeId {
  uint64_t verifier = 0;
  std::string_view owner{};
  uint32_t flags = 0;
};
// BACKCHANNEL_CTL, and a part of CREATE_SESSION
struct Callbacks {
  uint32_t program = 0;
  std::optional<std::string_view> credentials{};  // AUTH_SYS's body; empty for AUTH_NONE; none if neither is offered
};
struct CreateSession {
  uint64_t client = 0;
  uint32_t sequence = 0;
  uint32_t flags = 0;
  ChannelLimits fore{};
  ChannelLimits back{};
  Callbacks callbacks{};
};
struct DestroySession {
  Id128 session{};
};
struct BindConnection {
  Id128 session{};
  uint32_t direction = 0;
};
struct DestroyClient {
  uint64_t client = 0;
};
struct ReclaimComplete {
  bool one_file_system = false;
};

struct PutHandle {
  std::string_view handle{};
};
// LOOKUP and SECINFO
struct Lookup {
  std::string_view name{};
};
struct SecurityInfo {
  bool of_parent = false;
};
struct ReadDirectory {
  uint64_t cookie = 0;
  uint32_t max_bytes = 0;
  Bitmap wanted{};
};
struct Create {
  uint32_t type = 0;
  std::string_view target{};
  uint32_t device_major = 0;
  uint32_t device_minor = 0;
  std::string_view name{};
  PackedAttributes attributes{};
};
struct Link {
  std::string_view name{};
};
struct Remove {
  std::string_view name{};
};
struct Rename {
  std::string_view name{};
  std::string_view to_name{};
};

struct Access {
  uint32_t rights = 0;
};
struct GetAttributes {
  Bitmap wanted{};
};
struct SetAttributes {
  StateId state{};
  PackedAttributes attributes{};
};
// VERIFY and NVERIFY
struct Verify {
  PackedAttributes attributes{};
};
struct GetXattr {
  std::string_view name{};
};
// SETXATTR and REMOVEXATTR
struct SetXattr {
  enum Mode : uint32_t { kEither, kCreate, kReplace };
  uint32_t mode = kEither;
  std::string_view name{};
  std::optional<std::string_view> value{};
};
struct ListXattrs {
  uint64_t cookie = 0;
  uint32_t max_bytes = 0;
};

struct Open {
  enum class Creation : uint8_t { none, unchecked, guarded, exclusive };
  enum class Claim : uint8_t { name, previous, handle };
  uint32_t access = 0;
  uint32_t deny = 0;
  std::string_view owner{};
  Creation creation = Creation::none;
  uint64_t verifier = 0;
  PackedAttributes attributes{};
  Claim claim = Claim::name;
  std::string_view name{};
  std::optional<StateId> delegation{};  // under which the client has opened the file locally
  bool reclaims_delegation = false;
};
struct ReturnDelegation {
  StateId state{};
};
struct Downgrade {
  StateId state{};
  uint32_t access = 0;
  uint32_t deny = 0;
};
struct Close {
  StateId state{};
};
// LOCK, LOCKT and LOCKU
struct Lock {
  file::Lock::Kind kind = file::Lock::Kind::none;
  bool reclaim = false;
  uint64_t offset = 0;
  uint64_t length = 0;
  StateId state{};
  std::optional<std::string_view> owner{};  // with it, the state is an open's
};
struct FreeState {
  StateId state{};
};
struct TestStates {
  std::vector<StateId> states{};
};

struct Read {
  StateId state{};
  uint64_t offset = 0;
  uint32_t length = 0;
};
struct Write {
  StateId state{};
  uint64_t offset = 0;
  std::optional<std::string_view> data{};  // none: it is RpcCall::data
  bool unstable = false;
};
struct Commit {
  uint64_t offset = 0;
  uint32_t length = 0;
};
struct Deallocate {
  StateId state{};
  uint64_t offset = 0;
  uint64_t length = 0;
};
struct Seek {
  StateId state{};
  uint64_t offset = 0;
  uint32_t what = 0;
};
struct Clone {
  StateId source_state{};
  StateId state{};
  uint64_t source_offset = 0;
  uint64_t offset = 0;
  uint64_t length = 0;
};

}  // namespace args

using Arguments =
    std::variant<args::Refused, args::Nothing, args::Sequence, args::ExchangeId, args::CreateSession,
                 args::DestroySession, args::BindConnection, args::DestroyClient, args::ReclaimComplete,
                 args::PutHandle, args::Lookup, args::SecurityInfo, args::ReadDirectory, args::Create, args::Link,
                 args::Remove, args::Rename, args::Access, args::GetAttributes, args::SetAttributes, args::Verify,
                 args::GetXattr, args::SetXattr, args::ListXattrs, args::Open, args::Downgrade, args::Close, args::Lock,
                 args::FreeState, args::TestStates, args::Read, args::Write, args::Commit, args::Deallocate, args::Seek,
                 args::Clone, args::Callbacks, args::ReturnDelegation>;

struct Operation {
  Opcode opcode = Opcode::illegal;
  Arguments arguments{};
};

struct CompoundArguments {
  std::string_view tag{};
  uint32_t minor_version = 0;
  uint32_t announced_operations = 0;
  std::vector<Operation> operations{};  // at most kMaxOperations
  std::string_view behind_first{};      // the bytes of all operations but the first
};

// `data_apart`: the data of the first WRITE has been taken out of the bytes. None: not even its head is whole.
std::optional<CompoundArguments> read_compound(std::string_view bytes, bool data_apart);

}  // namespace cairn::nfs::v4
