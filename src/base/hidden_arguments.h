// Every user of a machine can read the arguments of a process, for as long as it runs.
#pragma once

#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

namespace cairn {

// Overwrites the values of secret options where the kernel shows them, and keeps a copy of all arguments to parse.
class HiddenArguments {
 public:
  HiddenArguments(int argc, char** argv, std::initializer_list<std::string_view> secret_options);
  HiddenArguments(const HiddenArguments&) = delete;
  HiddenArguments& operator=(const HiddenArguments&) = delete;

  const char* const* argv() const { return pointers_.data(); }

 private:
  std::vector<std::string> words_;
  std::vector<const char*> pointers_;
};

}  // namespace cairn
