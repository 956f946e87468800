// The codes of the problems that `cairn health` shows, and what they mean. docs/reference/health.md lists them.
//
// Codes travel between nodes by their names, so a node may get one that only a later release knows.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::health_code {

#define CAIRN_HEALTH_CODE(constant, name, unhealthy, loss, page) inline constexpr const char* constant = name;
#include "base/health_codes.inc"
#undef CAIRN_HEALTH_CODE

enum class Unhealthy : uint8_t { no, depends, yes };
// With `possible` and `certain`, the cure ends in giving up what can't be read.
enum class DataLoss : uint8_t { none, possible, certain };

struct Meaning {
  Unhealthy unhealthy = Unhealthy::depends;
  DataLoss loss = DataLoss::none;
  std::string_view page;  // below docs/, without .md
};

// An unknown code has the defaults.
Meaning meaning_of(std::string_view code);

inline bool means_lost_data(std::string_view code) { return meaning_of(code).loss == DataLoss::certain; }

}  // namespace cairn::health_code
