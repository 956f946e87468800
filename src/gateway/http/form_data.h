// FormData: a multipart/form-data body (RFC 7578), one part after the other. As a ByteSource it gives the current part.
//
// The end of a part is known only by looking ahead for the boundary, so unlike other bodies a form is copied once.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "gateway/http/byte_source.h"
#include "mem/pool.h"

namespace cairn::http {

// A parameter of a header's value, such as `boundary` of Content-Type, without its quotes.
std::optional<std::string> header_parameter(std::string_view value, std::string_view name);

class FormData final : public ByteSource {
 public:
  static constexpr size_t kMaxPartHeadBytes = 4096;
  static constexpr size_t kMaxParts = 1000;

  // None: the type isn't multipart/form-data with a valid boundary.
  static std::optional<std::string> boundary_of(std::string_view content_type);
  // `body` and `pool` outlive it.
  FormData(ByteSource& body, std::string_view boundary, mem::Pool& pool);

  struct Part {
    std::string name{};
    std::optional<std::string> filename{};
    std::string content_type{};
    std::string content_encoding{};
  };
  // Skips what is left of the current part. None: the form has ended. Errors: protocol_error, too_large, the body's.
  Task<Result<std::optional<Part>>> next_part();

  Task<Result<std::string_view>> peek(size_t max) override;
  Task<Result<void>> skip(size_t n) override;
  Task<Result<size_t>> receive(std::span<std::byte> out) override;
  std::optional<uint64_t> remaining() const override { return std::nullopt; }

 private:
  std::string_view buffered() const { return std::string_view(buffer_).substr(begin_); }
  // Errors: protocol_error at the end of the body.
  Task<Result<void>> fill();
  Task<Result<std::string>> take_line();

  ByteSource& body_;
  mem::Pool& pool_;
  std::string delimiter_;  // CRLF, "--" and the boundary
  std::string buffer_;
  size_t begin_ = 0;
  size_t content_ = 0;  // so many bytes from begin_ are known to belong to the part
  size_t parts_ = 0;
};

}  // namespace cairn::http
