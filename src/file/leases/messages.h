// What holders of leases and a file system's leader tell each other: docs/design/files.md.
#pragma once

#include <cstdint>
#include <string_view>
#include <tuple>
#include <vector>

#include "base/endian.h"
#include "base/time.h"
#include "file/types.h"
#include "srpc/message.h"

namespace cairn::file {

// A holder's leases end this long after its last renewal.
inline constexpr Duration kLeaseTerm = seconds(4);
// A renewal waits this long for a recall. Clients take a longer call for a sign of a hung leader.
inline constexpr Duration kRenewalWait = milliseconds(400);
// A holder that keeps a recalled lease for longer gets no more renewals.
inline constexpr Duration kRecallTime = seconds(5);
inline constexpr size_t kMaxLeasesOfHolder = 131'072;
inline constexpr size_t kMaxLeasesOfMessage = 4096;

// What no other client does to a file before the holder has returned the lease.
using LeaseKinds = uint8_t;
inline constexpr LeaseKinds kNameLease = 1;   // remove or rename one of its names
inline constexpr LeaseKinds kReadLease = 2;   // change its attributes, xattrs, data or entries
inline constexpr LeaseKinds kOpenLease = 4;   // the same, lock it for writing, or open it to write or to deny reading
inline constexpr LeaseKinds kWriteLease = 8;  // use it at all
inline constexpr LeaseKinds kContentLeases = kReadLease | kOpenLease | kWriteLease;
inline constexpr LeaseKinds kAllLeases = kNameLease | kContentLeases;

// Sent with a request, which then asks for leases, and recalls none of this holder's.
struct LeaseClaim {
  Id128 holder{};
  uint64_t epoch = 0;    // grows whenever the holder has dropped all its leases
  bool flushes = false;  // the request reports what the holder has done under a lease

  auto fields(this auto& self) { return std::tie(self.holder, self.epoch, self.flushes); }
};

// A file that a request has read or changed.
struct LeasedFile {
  uint64_t inode = 0;
  LeaseKinds kinds = 0;
  Attributes attributes{};   // FileType::none: it is gone
  int64_t ctime_before = 0;  // 0: the request has not changed it
  bool has_xattrs = false;
  bool has_entries = false;

  auto fields(this auto& self) {
    return std::tie(self.inode, self.kinds, self.attributes, self.ctime_before, self.has_xattrs, self.has_entries);
  }
};

struct LeaseGrants {
  // Orders a leader's grants and recalls. 0: the holder can't tell what the request has changed.
  uint64_t sequence = 0;
  std::vector<LeasedFile> files{};

  auto fields(this auto& self) { return std::tie(self.sequence, self.files); }
};

// Recalled or returned. It covers grants up to `sequence`.
struct Lease {
  uint64_t inode = 0;
  LeaseKinds kinds = 0;
  uint64_t sequence = 0;

  auto fields(this auto& self) { return std::tie(self.inode, self.kinds, self.sequence); }
};

struct LeaseRenewal {
  enum class Mode : uint8_t { reply_now, await_recall, leave };

  Id128 file_system{};
  Id128 holder{};
  LeaseKinds wanted = 0;
  uint64_t leader = 0;  // that the holder knew of when the epoch began
  uint64_t epoch = 0;
  uint64_t last_recall = 0;  // the highest sequence that it has received
  Mode mode = Mode::reply_now;
  std::vector<Lease> returned{};

  auto fields(this auto& self) {
    return std::tie(self.file_system, self.holder, self.wanted, self.leader, self.epoch, self.last_recall, self.mode,
                    self.returned);
  }
};
constexpr LeaseRenewal::Mode last_value(LeaseRenewal::Mode /*unused*/) { return LeaseRenewal::Mode::leave; }

struct LeaseRecalls {
  uint64_t leader = 0;
  bool renewed = false;         // false: the holder must drop all its leases, and begin a new epoch
  std::vector<Lease> leases{};  // by sequence

  auto fields(this auto& self) { return std::tie(self.leader, self.renewed, self.leases); }
};

// Like FileCall. A LeaseClaim follows the request, and LeaseGrants the reply.
struct LeasedFileCall {
  static constexpr srpc::MethodId kId{0x0803};
  static constexpr std::string_view kName = "leased_file_call";
  struct Request {
    Le32 group;
  };
  using Reply = srpc::None;
};

// Carries a LeaseRenewal, and LeaseRecalls back.
struct RenewLeases {
  static constexpr srpc::MethodId kId{0x0804};
  static constexpr std::string_view kName = "renew_file_leases";
  using Request = LeasedFileCall::Request;
  using Reply = srpc::None;
};

}  // namespace cairn::file
