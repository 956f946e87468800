// The types of NFS version 3 (RFC 1813).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/xdr.h"
#include "file/protocol.h"
#include "gateway/nfs/rpc.h"

namespace cairn::nfs::v3 {

enum Procedure : uint32_t {
  kNull,
  kGetAttr,
  kSetAttr,
  kLookup,
  kAccess,
  kReadLink,
  kRead,
  kWrite,
  kCreate,
  kMkdir,
  kSymlink,
  kMknod,
  kRemove,
  kRmdir,
  kRename,
  kLink,
  kReadDir,
  kReadDirPlus,
  kFsStat,
  kFsInfo,
  kPathConf,
  kCommit,
  kProcedures
};

inline constexpr uint32_t kMaxHandleBytes = 64;
inline constexpr uint32_t kMaxListingBytes = 128 << 10;
inline constexpr uint32_t kBadHandle = 10'001;
inline constexpr uint32_t kTooSmall = 10'005;

uint32_t status_code(file::Status status);

// Everything before the data.
struct WriteArguments {
  std::string_view handle;
  uint64_t offset = 0;
  uint32_t count = 0;
  uint32_t data_bytes = 0;
  bool unstable = false;
};
WriteArguments read_write_arguments(XdrReader& reader);

// The most that the reply to a call may carry, beyond its fixed part.
uint32_t reply_bytes_of(const CallHead& head, std::string_view arguments);

// A name or a path. The file system refuses one that is too long with the proper status.
inline std::string read_name(XdrReader& reader) { return std::string(reader.opaque(kMaxHeadBytes)); }
int64_t read_time(XdrReader& reader);
file::AttributeChanges read_attribute_changes(XdrReader& reader);

void write_attributes(XdrWriter& out, Id128 file_system, file::Node node, const file::Attributes& attributes);
// post_op_attr
void write_attributes_if_known(XdrWriter& out, Id128 file_system, file::Node node,
                               const std::optional<file::Attributes>& attributes);
// wcc_data
void write_transition(XdrWriter& out, Id128 file_system, file::Node node, const file::Transition& transition);

}  // namespace cairn::nfs::v3
