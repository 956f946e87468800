// The limits of the Swift API. /info announces them.
#pragma once

#include <cstddef>
#include <cstdint>

namespace cairn::swift {

inline constexpr uint64_t kMaxFileBytes = (uint64_t{5} << 30) + 2;
inline constexpr size_t kMaxObjectName = 1024;
inline constexpr size_t kMaxContainerName = 256;
inline constexpr size_t kMaxListing = 10'000;
inline constexpr size_t kMaxHeaderBytes = 8192;
inline constexpr size_t kMaxMetaName = 128;
inline constexpr size_t kMaxMetaValue = 256;
inline constexpr size_t kMaxMetaCount = 90;
inline constexpr size_t kMaxMetaBytes = 4096;
inline constexpr size_t kMaxRanges = 50;
inline constexpr size_t kMaxBulkDeletes = 10'000;
inline constexpr size_t kMaxBulkContainers = 10'000;
inline constexpr size_t kMaxBulkFailures = 1000;

}  // namespace cairn::swift
