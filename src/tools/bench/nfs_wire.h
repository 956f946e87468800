// The part of NFS version 3 (RFC 1813) that the load generator speaks.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "base/xdr.h"

namespace cairn::bench::nfs3 {

enum Procedure : uint32_t {
  kGetAttr = 1,
  kLookup = 3,
  kRead = 6,
  kWrite = 7,
  kCreate = 8,
  kMkdir = 9,
  kRemove = 12,
  kRmdir = 13,
  kReadDir = 16,
  kReadDirPlus = 17,
  kFsInfo = 19,
};

inline constexpr uint32_t kNoEntry = 2;
inline constexpr uint32_t kTryLater = 10'008;  // NFS3ERR_JUKEBOX
inline constexpr uint32_t kFileSync = 2;
inline constexpr uint32_t kMaxHandleBytes = 64;
inline constexpr size_t kAttributesBytes = 84;

// For a status of NFS or MOUNT other than success. NFS3ERR_NOENT gives not_found, and others io_error.
Error failure(std::string_view what, uint32_t status);
Error malformed(std::string_view what);

std::string handle_arguments(std::string_view handle);
std::string name_arguments(std::string_view directory, std::string_view name);
// It fails if the name exists.
std::string create_arguments(std::string_view directory, std::string_view name);
std::string mkdir_arguments(std::string_view directory, std::string_view name);

// post_op_attr
void skip_attributes(XdrReader& reader);
// wcc_data
void skip_transition(XdrReader& reader);

}  // namespace cairn::bench::nfs3
