// Findings: what the administrator must know about a translation, in sentences that may quote its input.
#pragma once

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace cairn::migration {

struct Findings {
  std::vector<std::string> omissions;  // what had an effect in MinIO, and is left out
  std::vector<std::string> notes;      // the rest

  void omit(std::string text) { add_once(omissions, std::move(text)); }
  void note(std::string text) { add_once(notes, std::move(text)); }

 private:
  static void add_once(std::vector<std::string>& list, std::string text) {
    if (std::ranges::count(list, text) == 0) list.push_back(std::move(text));
  }
};

}  // namespace cairn::migration
