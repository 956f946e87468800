// AdminShell: the commands of `cairn` on a Site, as text, so that the cures of health can be typed as they are printed.
// They decide with the functions that a node uses, and tell the ledger what they have announced to lose.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "cluster/recovery/losses.h"
#include "scenarios/operator/object_ledger.h"
#include "scenarios/operator/site.h"

namespace cairn::scenarios {

class AdminShell {
 public:
  AdminShell(Site& site, ObjectLedger& ledger) : site_(site), ledger_(ledger) {}

  // Without the word "cairn".
  static std::vector<std::string> commands_in(std::string_view text);
  static std::string name_of(const SimDrive& drive) { return drive.id.to_string().substr(0, 8); }

  // NODE and DEVICE stand for any that is absent. Errors: the refusal; unsupported for a command that changes nothing.
  Result<void> run(const std::string& command);
  // What the last command has given up with a loss of fragments.
  const std::set<Id128>& abandoned() const { return abandoned_; }

 private:
  using Words = std::vector<std::string>;

  Result<void> dispatch(const Words& words);
  Result<Site::Bay> find_bay(const std::string& name);
  Result<ClusterMachine*> find_machine(const std::string& name);
  Result<void> set_draining(Id128 device, bool on);
  Result<void> drain_device(const Words& words);
  Result<void> remove_device(const Words& words);
  Result<void> salvage_devices();
  Result<void> depart(const Words& words);
  Result<void> maintain(const Words& words);
  Result<void> recover();
  Result<void> set_pool(const Words& words);
  Result<void> accept_loss(Id128 owner);
  Result<void> write_off(const std::set<Id128>& owners, bool lost);
  Result<void> agree_to(const cluster::Losses& losses);
  Result<void> abandon(const std::set<Id128>& owners, const cluster::Losses& losses);

  Site& site_;
  ObjectLedger& ledger_;
  std::set<Id128> abandoned_;
};

}  // namespace cairn::scenarios
