// LostFiles: finds, by path, the files that have data in a chunk that is missing, unavailable or corrupt. It reads the
// stored records from any node while the file systems are in use, and looks a record up again before it reports it.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "file/catalog.h"

namespace cairn::file {

struct LostFileReport {
  struct Name {
    std::string file_system;
    std::string path;  // one of them; below /.snapshots if only snapshots have the data
    Node node{};
    // Only from LostFiles::find_users(): the chunk without its version, and where it begins in the file.
    engine::ChunkId chunk{};
    uint64_t offset = 0;
  };
  struct Record {
    engine::GroupId group{};
    std::string key{};
    std::string value{};
  };
  uint64_t files = 0;  // looked at, with directories
  uint64_t lost = 0;
  std::vector<Name> names{};             // find() lists at most kMaxNames
  std::vector<std::string> unchecked{};  // file systems whose records are lost or can't be read
  // Only from LostFiles::find_permanent().
  std::vector<Record> records{};          // one of them changes when something that is named is removed or replaced
  std::vector<std::string> unreadable{};  // instead of `unchecked`, if the records may still exist
  bool has_unavailable = false;           // some data can't be checked now

  static constexpr size_t kMaxNames = 10'000;
};

class LostFiles {
 public:
  // Which of the lost files are named, in the order in which they are found.
  struct Window {
    uint64_t skip = 0;
    uint64_t limit = LostFileReport::kMaxNames;
  };

  // `unavailable`: groups that are not asked, and whose chunks count as lost.
  // `suspects`: chunks with a corrupt page on some device. They and their clones are read completely.
  LostFiles(FileClient& files, std::set<engine::GroupId> unavailable, const std::set<engine::ChunkId>& suspects);

  // Once. Errors: those of the system group; the token's reason.
  Task<Result<LostFileReport>> find(CancelToken cancel);
  // The same for one file system. Errors also: those of its group.
  Task<Result<LostFileReport>> find_in(FileSystem file_system, Window window, CancelToken cancel);
  // Instead of find(): leaves out what may return with a node or device, and names at most `limit` files.
  Task<Result<LostFileReport>> find_permanent(uint64_t limit, CancelToken cancel);
  // Instead of find(): names each use of any version of the suspects, and reads no data.
  Task<Result<LostFileReport>> find_users(CancelToken cancel);

 private:
  struct Link {
    uint64_t directory = 0;  // 0: none is known
    std::string name{};
  };
  struct Probe {
    const kv::KeyValue* record = nullptr;
    Node node{};
    Id128 chunk{};
    uint32_t length = 0;
    bool lost = false;
  };
  struct Finding {
    Node node{};
    engine::ChunkId chunk{};
    uint64_t offset = 0;
  };
  using Page = std::vector<kv::KeyValue>;
  using Visit = Task<Result<void>> (LostFiles::*)(const Page& page);

  Task<Result<void>> check_file_system();
  // The records of this kind, and then their earlier values. Keys are given without the file system's prefix.
  Task<Result<void>> scan(char kind, Visit visit);
  Task<Result<kv::ScanResult>> read_page(std::string begin, std::string end);
  Task<Result<void>> note_if_file_system_lost(Errc outcome);
  bool means_lost(Errc outcome);
  void note_lost(const kv::KeyValue& record, Node node, engine::ChunkId chunk = {}, uint64_t offset = 0);
  Task<Result<void>> check_inodes(const Page& page);
  Task<Result<void>> check_mappings(const Page& page);
  Task<void> check_chunk(Probe* probe);
  Task<Result<bool>> is_in_use(const Probe& probe);
  Task<Result<void>> note_links(const Page& page);
  std::string path_of(Node node) const;
  Task<Result<std::optional<std::string>>> get(const std::string& key);

  FileClient& files_;
  std::set<engine::GroupId> unavailable_;
  std::set<engine::ChunkId> suspects_;  // without their versions
  bool finds_users_ = false;
  bool only_permanent_ = false;
  CancelToken cancel_;
  Window window_;
  LostFileReport report_;
  // Of the file system that is being checked.
  FileSystem current_;
  std::vector<Finding> lost_;
  std::set<Node> incomplete_;   // they have lost mappings
  std::set<Node> counted_;      // of the inode that the scan has reached
  std::map<Node, Link> links_;  // of the lost files and their ancestors
};

}  // namespace cairn::file
