// StandbyWatch: notices from the last backups of a remote's chains that a standby no longer follows the live data.
#pragma once

#include <map>
#include <string>

#include "backup/jobs/records.h"

namespace cairn::backup {

class StandbyWatch {
 public:
  explicit StandbyWatch(const JobRecord& job) : job_(job) {}

  void note(const BackupInfo& head);
  // Whether the chain may have replaced the source, so that its later backups matter.
  bool is_successor(const std::string& chain) const;
  bool applied_hides_later() const;
  // Empty if there is nothing to report.
  std::string describe_successor() const;
  std::string describe_overdue(int64_t now_unix_ns) const;

 private:
  struct Head {
    std::string id{};
    std::string name{};
    std::string restored_chain{};  // of the backup that its source was restored from
    uint64_t sequence = 0;
    int64_t snapshot_unix_ns = 0;
    int64_t completed_unix_ns = 0;
    uint32_t interval_seconds = 0;  // 0: no schedule
    bool is_of_same_cluster = false;
  };

  const JobRecord& job_;
  // By chain.
  std::map<std::string, Head> own_;
  std::map<std::string, Head> others_;
};

}  // namespace cairn::backup
