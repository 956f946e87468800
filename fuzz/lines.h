// Splits a fuzzer's input into fields, one on each line.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace cairn::fuzz {

class Lines {
 public:
  Lines(const uint8_t* data, size_t size) : rest_(reinterpret_cast<const char*>(data), size) {}

  // The next line; empty at the end.
  std::string_view operator()() {
    const size_t end = rest_.find('\n');
    const std::string_view line = rest_.substr(0, end);
    rest_ = end == std::string_view::npos ? std::string_view() : rest_.substr(end + 1);
    return line;
  }
  std::string_view rest() const { return rest_; }

 private:
  std::string_view rest_;
};

}  // namespace cairn::fuzz
