#include "base/hidden_arguments.h"

#include <algorithm>

namespace cairn {

HiddenArguments::HiddenArguments(int argc, char** argv, std::initializer_list<std::string_view> secret_options)
    : words_(argv, argv + argc) {
  for (size_t i = 0; i < words_.size(); ++i) {
    const std::string& word = words_[i];
    pointers_.push_back(word.c_str());
    for (const std::string_view option : secret_options) {
      const bool follows = i > 0 && words_[i - 1] == option;
      if (!follows && !word.starts_with(std::string(option) + "=")) continue;
      std::fill(argv[i] + (follows ? 0 : option.size() + 1), argv[i] + word.size(), 'x');
    }
  }
  pointers_.push_back(nullptr);
}

}  // namespace cairn
