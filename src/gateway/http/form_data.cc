#include "gateway/http/form_data.h"

#include <algorithm>

#include "gateway/http/headers.h"
#include "mem/copy.h"

namespace cairn::http {
namespace {

constexpr size_t kFormReadBytes = 64 * 1024;
constexpr size_t kMaxBoundaryBytes = 70;  // RFC 2046 section 5.1.1

}  // namespace

std::optional<std::string> header_parameter(std::string_view value, std::string_view name) {
  for (size_t at = value.find(';'); at != std::string_view::npos; at = value.find(';')) {
    value.remove_prefix(at + 1);
    const size_t equals = value.find_first_of("=;");
    if (equals == std::string_view::npos || value[equals] == ';') continue;
    const bool wanted = equals_ignoring_case(trim(value.substr(0, equals)), name);
    value = trim(value.substr(equals + 1));
    const bool quoted = value.starts_with('"');
    if (quoted) value.remove_prefix(1);
    // Browsers percent-encode a quote and leave a backslash as it is, so there are no escapes to undo.
    const size_t end = std::min(value.find(quoted ? '"' : ';'), value.size());
    if (wanted) return std::string(quoted ? value.substr(0, end) : trim(value.substr(0, end)));
    value.remove_prefix(end);
  }
  return std::nullopt;
}

std::optional<std::string> FormData::boundary_of(std::string_view content_type) {
  if (!equals_ignoring_case(trim(content_type.substr(0, content_type.find(';'))), "multipart/form-data"))
    return std::nullopt;
  std::optional<std::string> boundary = header_parameter(content_type, "boundary");
  if (boundary && (boundary->empty() || boundary->size() > kMaxBoundaryBytes)) boundary.reset();
  return boundary;
}

// The first boundary needs no line break before it, so the buffer begins with one.
FormData::FormData(ByteSource& body, std::string_view boundary, mem::Pool& pool)
    : body_(body), pool_(pool), delimiter_(std::string("\r\n--").append(boundary)), buffer_("\r\n") {}

Task<Result<void>> FormData::fill() {
  buffer_.erase(0, std::exchange(begin_, 0));
  const size_t before = buffer_.size();
  buffer_.resize(before + kFormReadBytes);
  const Result<size_t> received = co_await body_.receive(std::as_writable_bytes(std::span(buffer_)).subspan(before));
  buffer_.resize(before + received.value_or(0));
  if (!received) co_return received.error();
  if (*received == 0) co_return Error(Errc::protocol_error, "the form ends before its last boundary");
  co_return Result<void>();
}

Task<Result<std::string_view>> FormData::peek(size_t max) {
  while (content_ == 0) {
    const size_t found = buffered().find(delimiter_);
    if (found == 0) break;
    // Without a whole delimiter, the last bytes may be the beginning of one.
    content_ = found != std::string_view::npos ? found
                                               : buffered().size() - std::min(buffered().size(), delimiter_.size() - 1);
    if (content_ == 0) CO_TRY(co_await fill());
  }
  co_return buffered().substr(0, std::min(max, content_));
}

Task<Result<void>> FormData::skip(size_t n) {
  ASSERT(n <= content_);
  begin_ += n;
  content_ -= n;
  co_return Result<void>();
}

Task<Result<size_t>> FormData::receive(std::span<std::byte> out) {
  CO_TRY(const std::string_view bytes, co_await peek(out.size()));
  mem::copy_payload(pool_.copied(), out.first(bytes.size()), std::as_bytes(std::span(bytes)));
  CO_TRY(co_await skip(bytes.size()));
  co_return bytes.size();
}

Task<Result<std::string>> FormData::take_line() {
  size_t end = 0;
  while ((end = buffered().find("\r\n")) == std::string_view::npos) {
    if (buffered().size() > kMaxPartHeadBytes) co_return Error(Errc::too_large, "a line of the form is too long");
    CO_TRY(co_await fill());
  }
  std::string line(buffered().substr(0, end));
  begin_ += end + 2;
  co_return line;
}

Task<Result<std::optional<FormData::Part>>> FormData::next_part() {
  for (bool more = true; more;) {
    CO_TRY(const std::string_view rest, co_await peek(SIZE_MAX));
    more = !rest.empty();
    CO_TRY(co_await skip(rest.size()));
  }
  while (buffered().size() < delimiter_.size() + 2) CO_TRY(co_await fill());
  if (buffered().substr(delimiter_.size()).starts_with("--")) co_return std::optional<Part>();
  if (++parts_ > kMaxParts) co_return Error(Errc::too_large, "the form has more than 1,000 parts");
  begin_ += delimiter_.size();
  CO_TRY(const std::string padding, co_await take_line());
  if (!trim(padding).empty()) co_return Error(Errc::protocol_error, "the form's boundary is followed by other text");
  Part part;
  for (size_t head_bytes = 0;;) {
    CO_TRY(const std::string line, co_await take_line());
    if (line.empty()) break;
    head_bytes += line.size();
    if (head_bytes > kMaxPartHeadBytes)
      co_return Error(Errc::too_large, "the headers of a part of the form are too long");
    const std::string name = to_lower(line.substr(0, line.find(':')));
    const std::string_view value = trim(std::string_view(line).substr(line.find(':') + 1));
    if (name == "content-type") part.content_type = value;
    if (name == "content-encoding") part.content_encoding = value;
    if (name != "content-disposition") continue;
    part.name = header_parameter(value, "name").value_or("");
    part.filename = header_parameter(value, "filename");
  }
  if (part.name.empty() && !part.filename) co_return Error(Errc::protocol_error, "a part of the form has no name");
  co_return std::optional(std::move(part));
}

}  // namespace cairn::http
