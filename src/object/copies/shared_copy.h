// SharedCopy: the data of a new object that is a copy of another, and has a hold on that one's data (holds.h). It is to
// such a copy what DataSink is to written data: destroyed before keep() or abandon(), it releases the hold.
#pragma once

#include <memory>
#include <optional>

#include "object/index/objects.h"

namespace cairn::object {

class SharedCopy {
 public:
  // Below this, writing the bytes again costs no more than the additional commits.
  static constexpr uint64_t kLeastBytes = uint64_t{1} << 20;

  struct Target {
    Destination destination;
    Encryption encryption;  // that written data would get
  };
  // Null: the bytes must be copied, for any reason. That copy reports the errors that last.
  static Task<std::unique_ptr<SharedCopy>> make(Core& core, Session& session, Objects& objects, CopySource source,
                                                Target target, CallContext context);

  SharedCopy(Core& core, Session& session, Objects::FoundPtr source, DataId hold)
      : core_(core),
        session_(session),
        source_(std::move(source)),
        id_(hold),
        unsettled_(session.settled_data(hold), hold) {}
  SharedCopy(const SharedCopy&) = delete;
  SharedCopy& operator=(const SharedCopy&) = delete;
  ~SharedCopy();

  // Sets the data, its parts and its encryption. It outlives the replacement.
  Result<void> fill(Objects::Replacement& replacement) const;
  // A record has the hold now.
  void keep() { home_.reset(); }
  // Nobody knows whether one does: the hold stays, and a sweep will decide.
  void abandon();

 private:
  Task<Result<bool>> add_hold(Objects& objects, std::string bucket, CallContext context);
  Task<Objects::Outcome> try_hold(Objects& objects, CallContext context);

  Core& core_;
  Session& session_;
  Objects::FoundPtr source_;
  const DataId id_;
  const SettledData::Hold unsettled_;
  std::optional<Id128> home_;  // of the hold, while this object owns it
};

}  // namespace cairn::object
