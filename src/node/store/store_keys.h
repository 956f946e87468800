// What the node knows about the keys in a device's metadata store. These take keys with the shard's prefix.
#pragma once

#include <string_view>

namespace cairn::node {

// Whether all keys from `first` to `last` are the bytes of small objects. Their records stay without them, so reads
// fail and `cairn check lost` names the objects.
bool are_small_objects(std::string_view first, std::string_view last);
// Whether they only save work: stored changes, signatures, or ranges of settled data. The chunk index is not among
// them, because a gap in it would free units that are in use.
bool are_hints(std::string_view first, std::string_view last);
// Whether a node can go on without these keys. It can't without the engine's, or without the system group's, whose
// counters keep identifiers from being used twice.
bool are_dispensable(std::string_view first, std::string_view last);

}  // namespace cairn::node
