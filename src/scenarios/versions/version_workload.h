// VersionWorkload: clients on every node that write, read, lock and delete the versions of a few shared keys, and tell
// the model. It is also the bucket's webhook.
#pragma once

#include <array>
#include <cstdint>
#include <string>

#include "scenarios/cluster/cluster_world.h"
#include "scenarios/versions/version_model.h"

namespace cairn::scenarios {

class VersionWorkload final : public object::HttpCaller {
 public:
  static constexpr const char* kBucket = "versions";
  static constexpr std::array kKeys = {"kept/a", "kept/b", "tmp/a", "tmp/b"};

  struct Access {
    ClusterMachine* machine = nullptr;
    object::CallContext context{};
    std::string key{};

    object::ObjectStore& store() const { return machine->node().objects(); }
  };
  using Entry = VersionModel::Entry;

  explicit VersionWorkload(ClusterWorld& world);

  Task<Result<void>> make_bucket(Access access);
  // Starts so many requests, and doesn't wait for them.
  void fire(uint64_t count);
  bool is_idle() const;
  void repair_webhook() { webhook_fails_ = false; }
  VersionModel& model() { return model_; }
  Task<Result<Response>> call(HttpCaller::Request request) override;

  // Each is one request, whose outcome the model learns.
  Task<Result<std::vector<object::ObjectInfo>>> list(Access access);
  // Null: the current version.
  Task<Errc> read(Access access, Entry* version);
  Task<Errc> remove_version(Access access, Entry* version, bool bypass_governance);
  Task<Errc> set_legal_hold(Access access, Entry* version, bool on);
  // Reads every version, and compares the bucket's usage with the listings.
  Task<Result<void>> usage_matches(Access access);

 private:
  Task<Result<object::Usage>> read_everything(Access access);
  Task<void> perform(ClusterMachine* machine);
  Task<Errc> put(Access access);
  Task<Result<object::ObjectInfo>> put_whole(Access access, Entry* write, object::Attributes attributes);
  Task<Result<object::ObjectInfo>> put_in_parts(Access access, Entry* write, object::Attributes attributes);
  Task<Result<void>> write_content(Access access, object::Writer* writer, uint64_t number, size_t size);
  Task<Errc> remove_current(Access access, bool null_version);
  Task<Errc> set_retention(Access access, Entry* version);
  Task<Errc> switch_versioning(Access access);
  // Null: no version of the key has been seen. One that is gone only rarely.
  Entry* draw_version(const std::string& key);
  object::Retention draw_retention();

  ClusterWorld& world_;
  VersionModel model_;
  const bool object_lock_;
  object::DefaultRetention default_retention_;
  bool webhook_fails_;
  uint32_t in_flight_ = 0;
  uint32_t large_objects_ = 0;
};

}  // namespace cairn::scenarios
