// The types of NFS versions 4.1 (RFC 8881) and 4.2 (RFC 7862, RFC 8276).
#pragma once

#include <bitset>
#include <cstdint>
#include <expected>
#include <optional>
#include <string_view>

#include "base/xdr.h"
#include "file/status.h"
#include "gateway/nfs/rpc.h"

namespace cairn::nfs::v4 {

inline constexpr uint32_t kCompoundProcedure = 1;
inline constexpr uint32_t kMaxOperations = 64;
inline constexpr uint32_t kMaxHandleBytes = 128;
inline constexpr uint32_t kMaxOwnerBytes = 1024;
inline constexpr uint32_t kMaxTagBytes = 1024;
inline constexpr uint32_t kMaxListingBytes = 128 << 10;

enum class Opcode : uint32_t {
  access = 3,
  close = 4,
  commit = 5,
  create = 6,
  delegreturn = 8,
  getattr = 9,
  getfh = 10,
  link = 11,
  lock = 12,
  lockt = 13,
  locku = 14,
  lookup = 15,
  lookupp = 16,
  nverify = 17,
  open = 18,
  open_downgrade = 21,
  putfh = 22,
  putpubfh = 23,
  putrootfh = 24,
  read = 25,
  readdir = 26,
  readlink = 27,
  remove = 28,
  rename = 29,
  restorefh = 31,
  savefh = 32,
  secinfo = 33,
  setattr = 34,
  verify = 37,
  write = 38,
  backchannel_ctl = 40,
  bind_conn_to_session = 41,
  exchange_id = 42,
  create_session = 43,
  destroy_session = 44,
  free_stateid = 45,
  secinfo_no_name = 52,
  sequence = 53,
  set_ssv = 54,
  test_stateid = 55,
  destroy_clientid = 57,
  reclaim_complete = 58,  // the last of 4.1
  deallocate = 62,
  seek = 69,
  clone = 71,
  getxattr = 72,
  setxattr = 73,
  listxattrs = 74,
  removexattr = 75,  // the last of 4.2
  illegal = 10'044,
};

// nfsstat4. Those that version 3 has, too, come from code_of().
enum class Code : uint32_t {
  ok = 0,
  perm = 1,
  noent = 2,
  io = 5,
  nxio = 6,
  access = 13,
  exist = 17,
  xdev = 18,
  notdir = 20,
  isdir = 21,
  inval = 22,
  nospc = 28,
  rofs = 30,
  stale = 70,
  badhandle = 10'001,
  bad_cookie = 10'003,
  notsupp = 10'004,
  toosmall = 10'005,
  badtype = 10'007,
  delay = 10'008,
  same = 10'009,
  denied = 10'010,
  expired = 10'011,
  locked = 10'012,
  grace = 10'013,
  share_denied = 10'015,
  clid_inuse = 10'017,
  nofilehandle = 10'020,
  minor_vers_mismatch = 10'021,
  stale_clientid = 10'022,
  old_stateid = 10'024,
  bad_stateid = 10'025,
  not_same = 10'027,
  symlink = 10'029,
  attrnotsupp = 10'032,
  no_grace = 10'033,
  reclaim_bad = 10'034,
  reclaim_conflict = 10'035,
  badxdr = 10'036,
  locks_held = 10'037,
  openmode = 10'038,
  badowner = 10'039,
  badname = 10'041,
  op_illegal = 10'044,
  badsession = 10'052,
  badslot = 10'053,
  complete_already = 10'054,
  seq_misordered = 10'063,
  sequence_pos = 10'064,
  req_too_big = 10'065,
  rep_too_big = 10'066,
  rep_too_big_to_cache = 10'067,
  retry_uncached_rep = 10'068,
  too_many_ops = 10'070,
  op_not_in_session = 10'071,
  clientid_busy = 10'074,
  seq_false_retry = 10'076,
  encr_alg_unsupp = 10'079,
  not_only_op = 10'081,
  wrong_type = 10'083,
  deleg_revoked = 10'087,
  union_notsupp = 10'090,
  noxattr = 10'095,
  xattr2big = 10'096,
};
Code code_of(file::Status status);

// TRY and CO_TRY work with it, as with Result.
template <typename T>
class [[nodiscard]] Outcome : public std::expected<T, Code> {
 public:
  using std::expected<T, Code>::expected;
  // NOLINTNEXTLINE(google-explicit-constructor): `return Code::inval` must read like that
  Outcome(Code failure) : std::expected<T, Code>(std::unexpected(failure)) {}

  Code code() const { return this->has_value() ? Code::ok : this->error(); }
};
using Done = Outcome<void>;

// The last bit stands for all higher ones, none of which has a meaning here.
using Bitmap = std::bitset<96>;
Bitmap read_bitmap(XdrReader& reader);
void write_bitmap(XdrWriter& out, const Bitmap& bits);

struct StateId {
  uint32_t sequence = 0;
  uint32_t client = 0;  // the low half of the client ID
  uint64_t number = 0;

  bool operator==(const StateId&) const = default;
};
inline constexpr StateId kAnonymousState{};
inline constexpr StateId kBypassState{UINT32_MAX, UINT32_MAX, UINT64_MAX};
inline constexpr StateId kCurrentState{1};
inline constexpr StateId kInvalidState{UINT32_MAX};
inline StateId read_state_id(XdrReader& reader) { return {reader.u32(), reader.u32(), reader.u64()}; }
inline void write_state_id(XdrWriter& out, const StateId& id) { out.u32(id.sequence).u32(id.client).u64(id.number); }

// Clients begin their I/O with SEQUENCE, PUTFH, and READ or WRITE, and only that form is served without a copy. These
// return the length of such a call's data, and leave the reader at a WRITE's data.
std::optional<uint32_t> length_of_plain_read(XdrReader& arguments);
std::optional<uint32_t> length_of_plain_write(XdrReader& arguments);

// The same on every node. For names that a client has chosen.
uint64_t hash_of(std::string_view bytes);

}  // namespace cairn::nfs::v4
