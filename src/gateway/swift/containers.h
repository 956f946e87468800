// Requests to a container.
#pragma once

#include <string>
#include <vector>

#include "gateway/swift/call.h"
#include "gateway/swift/listing.h"

namespace cairn::swift {

inline constexpr std::string_view kDeleteMarkerType = "application/x-deleted;swift_versions_deleted=1";

// GET and HEAD.
Answer get_container(Call& call);
Answer put_container(Call& call);
Answer post_container(Call& call);
Answer delete_container(Call& call);

// In the call's account, if the requester may. False: it exists.
Task<Outcome<bool>> create_container(Call& call, std::string name, object::BucketConfig config = {},
                                     std::string pool = {});
Answer remove_container(Call& call, object::BucketPtr bucket);
// Of the call's container, which the requester may list.
Task<Outcome<std::vector<ListingEntry>>> list_container(Call& call, ListingRequest request, bool versions);

}  // namespace cairn::swift
