// The saved forms of remotes and schedules. A change to any fields() needs a new version.
#pragma once

#include <string>
#include <tuple>
#include <vector>

#include "backup/schedules/schedule.h"
#include "remote/settings.h"

namespace cairn::restore {

struct SavedRemote {
  remote::Settings settings{};
  std::string sealing_key{};
  int64_t created_unix_s = 0;

  auto fields(this auto& self) {
    auto& remote = self.settings;
    return std::tie(remote.url, remote.region, remote.access_key, remote.secret_key, remote.ca_certificate,
                    remote.proxy, remote.rate_limit_bytes_per_s, self.sealing_key, self.created_unix_s);
  }
};

struct SavedSchedule {
  struct Label {
    std::string name{};
    std::string value{};

    auto fields(this auto& self) { return std::tie(self.name, self.value); }
  };

  backup::Schedule schedule{};
  std::vector<Label> labels{};  // of its selection

  auto fields(this auto& self) {
    auto& saved = self.schedule;
    return std::tie(saved.selection.volumes, saved.selection.file_systems, self.labels, saved.selection.all,
                    saved.interval_seconds, saved.keep.last, saved.keep.hourly, saved.keep.daily, saved.keep.weekly,
                    saved.group, saved.remote, saved.verify_interval_seconds, saved.paused);
  }
};

}  // namespace cairn::restore
