// TarReader: the entries of a tar archive (ustar, GNU and pax), one after the other. As a ByteSource it gives the
// current entry's bytes.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "gateway/http/byte_source.h"

namespace cairn::swift {

class TarReader final : public http::ByteSource {
 public:
  // Of a long name, and of a pax header.
  static constexpr size_t kMaxExtensionBytes = 64 * 1024;

  explicit TarReader(http::ByteSource& archive) : archive_(archive) {}

  struct Entry {
    enum class Type : uint8_t { file, directory, other };
    Type type = Type::file;
    std::string name{};
    uint64_t size = 0;
    std::map<std::string, std::string> pax{};
  };
  // Skips what is left of the current entry. None: the archive has ended. Errors: protocol_error, the source's.
  Task<Result<std::optional<Entry>>> next_entry();

  Task<Result<std::string_view>> peek(size_t max) override;
  Task<Result<void>> skip(size_t n) override;
  Task<Result<size_t>> receive(std::span<std::byte> out) override;
  std::optional<uint64_t> remaining() const override { return left_; }

 private:
  Task<Result<void>> skip_to_next_block();
  void begin_content(uint64_t size);

  http::ByteSource& archive_;
  uint64_t left_ = 0;
  uint64_t padding_ = 0;
};

}  // namespace cairn::swift
