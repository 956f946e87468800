// The messages of the Network Lock Manager, version 4 (RFC 1813 appendix II), and of the Network Status Monitor.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/xdr.h"
#include "file/status.h"
#include "file/types.h"

namespace cairn::nfs::nlm {

enum Procedure : uint32_t {
  kNull = 0,
  kTest = 1,
  kLock = 2,
  kCancel = 3,
  kUnlock = 4,
  kGranted = 5,
  kUnmonitoredLock = 22,
  kFreeAll = 23,
};
// Added to one of kTest to kGranted, they give its _MSG form and the _RES call that carries its result.
inline constexpr uint32_t kMessageForm = 5;
inline constexpr uint32_t kResultForm = 10;

inline constexpr uint32_t kStatusVersion = 1;
enum StatusProcedure : uint32_t { kStat = 1, kNotify = 6 };

enum class Code : uint32_t {
  granted = 0,
  denied = 1,
  no_locks = 2,
  blocked = 3,
  read_only = 6,
  stale_handle = 7,
  too_big = 8,
  failed = 9,
};
Code code_of(file::Status status);

// The arguments of TEST, LOCK, CANCEL and UNLOCK.
struct Arguments {
  Procedure action = kTest;  // one of those four
  bool is_message = false;
  std::string cookie{};
  bool blocks = false;
  bool exclusive = false;
  std::string host_name{};
  std::string handle{};
  std::string owner{};
  uint32_t pid = 0;
  uint64_t offset = 0;
  uint64_t length = 0;  // 0: to the end
  uint32_t state = 0;   // the client's NSM state number; 0: unknown

  // Without session and owner. None: the range overflows.
  std::optional<file::Lock> lock() const;
};
bool has_lock_arguments(uint32_t procedure);
std::optional<Arguments> read_arguments(uint32_t procedure, std::string_view bytes);

// A string and a number: a host's name and state in SM_NOTIFY and FREE_ALL, or a cookie and a code in a result.
struct Pair {
  std::string text;
  uint32_t number = 0;
};
std::optional<Pair> read_pair(std::string_view bytes);

struct Verdict {
  Code code = Code::granted;
  file::Lock conflict{};  // of a TEST that is denied
};
std::string encode_result(const Arguments& arguments, const Verdict& verdict);
// The arguments of GRANTED for a LOCK that was blocked.
std::string encode_grant(const Arguments& arguments, std::string_view cookie);

}  // namespace cairn::nfs::nlm
