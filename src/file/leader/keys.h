// Where a file system's records are stored in its group. Each key follows "i/" and the file system's id (16).
//
//   H                            Header; every batch rewrites it, on condition that it hasn't changed
//   G                            Settings
//   K                            LeaseHolders
//   L                            the loss after which the header's numbers were advanced (client/losses.h)
//   N snapshot                   SnapshotLabels
//   S                            SnapshotsChange
//   V loss                       Job: no chunk was missing after that loss in the pool
//   i inode                      Inode                      *
//   n directory name             Name                       *
//   c directory cookie           Listed                     *
//   m inode index                Mapping: one chunk         *
//   x inode                      Xattrs                     *
//   l inode                      Locks
//   j inode                      Job: it has no links, or chunks beyond its end
//   t inode index chunk id (16)  Job: a truncation has left unused bytes in that chunk
//   h key 00 epoch (4)           the value of a key marked * that was replaced in that epoch, for snapshots
//   z chunk id (16)              Retained: a chunk that only snapshots have
//   p due chunk id (16)          Job: a copy that a gateway is making, or a reserved chunk
//   q due chunk id (16)          Job: a chunk to delete
//   r sequence                   Completions: the requests that one batch has completed
//   w sequence                   the same for writes
//
// Numbers are big-endian, and have 8 bytes unless noted. `due` is in nanoseconds since 1970.
#pragma once

#include <bit>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/big_endian.h"
#include "control/sealed_message.h"

namespace cairn::file::keys {

inline constexpr std::string_view kFileSystems = "i/";
inline constexpr std::string_view kHeader = "H";
inline constexpr std::string_view kSettings = "G";
inline constexpr std::string_view kLeaseHolders = "K";
inline constexpr std::string_view kLoss = "L";
inline constexpr std::string_view kSnapshotsChange = "S";
inline constexpr char kSnapshotLabels = 'N';
inline constexpr char kVerified = 'V';
inline constexpr char kInode = 'i';
inline constexpr char kName = 'n';
inline constexpr char kMapping = 'm';
// Never stored: the leader derives it for an inode that has lost mappings (lost_mappings.h).
inline constexpr char kLostMappings = '!';
inline constexpr char kJob = 'j';
inline constexpr char kTrim = 't';
inline constexpr char kHistory = 'h';
inline constexpr char kRetained = 'z';
inline constexpr char kCopy = 'p';
inline constexpr char kGarbage = 'q';
inline constexpr char kCompletions = 'r';
inline constexpr char kCompletedWrites = 'w';

template <size_t Bytes>
std::string with_number(std::string key, typename Be<Bytes>::Int number) {
  const Be<Bytes> bytes(number);
  key.append(reinterpret_cast<const char*>(&bytes), Bytes);
  return key;
}
inline std::string numbered(char kind, uint64_t number) { return with_number<8>(std::string(1, kind), number); }

inline std::string prefix(Id128 file_system) { return std::string(kFileSystems) + control::id_bytes(file_system); }
inline std::string inode(uint64_t number) { return numbered(kInode, number); }
inline std::string name(uint64_t directory, std::string_view text) { return numbered(kName, directory).append(text); }
inline std::string listed(uint64_t directory, uint64_t cookie) {
  return with_number<8>(numbered('c', directory), cookie);
}
inline std::string mapping(uint64_t number, uint64_t index) {
  return with_number<8>(numbered(kMapping, number), index);
}
inline std::string xattrs(uint64_t number) { return numbered('x', number); }
inline std::string locks(uint64_t number) { return numbered('l', number); }
inline std::string job(uint64_t number) { return numbered(kJob, number); }
inline std::string trim(uint64_t number, uint64_t index, Id128 chunk) {
  return with_number<8>(numbered(kTrim, number), index) + control::id_bytes(chunk);
}
// No name has a zero byte, so one key's versions are not mixed with another's.
inline std::string history(std::string_view key, uint32_t replaced_in) {
  return with_number<4>(std::string(1, kHistory).append(key).append(1, '\0'), replaced_in);
}
// Without what history() adds.
inline std::string_view live_key(std::string_view key) {
  return key.front() == kHistory ? key.substr(1, key.size() - history("", 0).size()) : key;
}
inline std::string retained(Id128 chunk) { return kRetained + control::id_bytes(chunk); }
inline std::string scheduled(char kind, int64_t due, Id128 chunk) {
  return numbered(kind, static_cast<uint64_t>(due)) + control::id_bytes(chunk);
}

// Snapshots keep the earlier values of these.
inline bool is_versioned(std::string_view key) { return std::string_view("incmx").contains(key.front()); }

template <size_t Bytes>
typename Be<Bytes>::Int number_at(std::string_view key, size_t at) {
  return load_be<Bytes>({reinterpret_cast<const uint8_t*>(key.data()), key.size()}, at);
}
inline uint32_t replaced_in(std::string_view history_key) { return number_at<4>(history_key, history_key.size() - 4); }
// The id with which a key ends.
inline Id128 trailing_id(std::string_view key) {
  Id128 id;
  key.copy(reinterpret_cast<char*>(id.bytes.data()), sizeof id, key.size() - sizeof id);
  return id;
}

}  // namespace cairn::file::keys
