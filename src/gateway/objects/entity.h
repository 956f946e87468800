// Entity: what a name stands for, once symlinks and the manifests of large objects are followed.
//
// Errors, besides the store's:
//   Reason::access_denied    also in place of not_found, for a requester who may not know what is missing
//   condition_failed  a sentence  a link is broken: a loop, or a target or segment that has changed
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "gateway/objects/manifest.h"
#include "gateway/objects/requester.h"

namespace cairn::objects {

inline constexpr uint32_t kMaxSymlinkHops = 2;
inline constexpr uint32_t kMaxManifestDepth = 10;
inline constexpr size_t kMaxDynamicSegments = 100'000;

struct Follow {
  bool symlinks = true;
  bool static_segments = true;
  bool dynamic_segments = true;
  // Who may learn that an object is missing: as in Swift whoever could read it, or as in S3 whoever may list it.
  bool readers_see_absence = true;
  // S3's applications sign reads for others without expecting links, which must not lead them to another user.
  bool into_other_accounts = true;
  uint32_t depth = 0;  // of manifests in manifests
};
inline constexpr Follow kFollowNothing{.symlinks = false, .static_segments = false, .dynamic_segments = false};

// The state in which a key's current object was read.
struct ReadObject {
  std::string bucket{};
  std::string key{};
  object::VersionId version = object::kNullVersion;
  int64_t modified_unix_ns = 0;
  std::string etag{};
  decltype(object::Attributes::tags) tags{};  // They change without the modification time.

  bool operator==(const ReadObject&) const = default;
};

// As far as it was followed, also after an error.
struct Entity {
  object::BucketPtr bucket{};  // of the last object
  std::string key{};
  std::string account{};  // that the last symlink pointed to; empty: there was none
  std::string container{};
  object::ObjectInfo info{};    // only for a head, and for segments: there with their size and ETag
  std::string manifest_etag{};  // not empty: it consists of segments
  std::vector<Segment> segments{};
  bool is_copy_source = false;     // set by the caller
  std::vector<ReadObject> path{};  // of a copy's source: the symlinks and the last object
};

// If a copy's destination is also its source, the commit must not undo a write that has come in between. This makes it
// fail with `busy` then, which clients retry.
void guard_self_copy(const std::vector<ReadObject>& source, std::string_view bucket, std::string_view key,
                     object::WriteConditions& conditions);

Task<Result<void>> head_entity(Requester& requester, object::BucketPtr bucket, object::ObjectName name, Follow follow,
                               Entity& entity);
// `chooser`, which may be null, is asked once it is known what is read. `requester` outlives the reader.
Task<Result<std::unique_ptr<object::Reader>>> open_entity(Requester& requester, object::BucketPtr bucket,
                                                          object::ObjectName name, Follow follow,
                                                          object::RangeChooser* chooser, Entity& entity);

// What a requester is told about an object that could not be looked up.
Error hide_from(const Requester& requester, access::Action action, const object::Bucket& bucket, std::string_view key,
                Error error, bool readers_see_absence);

// All bytes of an object that is known to be small.
Task<Result<std::string>> read_whole(object::Reader& reader);

}  // namespace cairn::objects
