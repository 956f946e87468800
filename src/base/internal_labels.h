// Labels that one module sets and another reads.
#pragma once

namespace cairn {

// On the target and the clone that `cairn volume import` and `export` create for themselves. Its value is the time of
// the creation, in seconds.
inline constexpr const char* kImageCopyLabel = "image-copy";
inline constexpr const char* kImageCopyInfix = ".copy-";  // in their names

// On the source in a backup, and on its staged copy: the source had the target or the exports that a new one has. Only
// then does a restore get them.
inline constexpr const char* kDefaultAccessLabel = "cairn/default-access";

}  // namespace cairn
