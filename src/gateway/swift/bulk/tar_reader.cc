#include "gateway/swift/bulk/tar_reader.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/decimal.h"
#include "gateway/http/request.h"

namespace cairn::swift {
namespace {

constexpr size_t kTarBlock = 512;

Error bad_tar(std::string_view why) { return {Errc::protocol_error, std::string(why)}; }

std::string_view tar_text(std::string_view block, size_t offset, size_t size) {
  const std::string_view field = block.substr(offset, size);
  return field.substr(0, field.find('\0'));
}

std::optional<uint64_t> tar_number(std::string_view block, size_t offset, size_t size) {
  std::string_view text = tar_text(block, offset, size);
  while (text.starts_with(' ')) text.remove_prefix(1);
  while (text.ends_with(' ')) text.remove_suffix(1);
  uint64_t value = 0;
  const auto [end, problem] = std::from_chars(text.begin(), text.end(), value, 8);
  if (problem != std::errc() || end != text.end()) return std::nullopt;
  return value;
}

bool has_valid_checksum(std::string_view block) {
  uint64_t sum = 0;
  for (size_t i = 0; i < block.size(); ++i) sum += i >= 148 && i < 156 ? ' ' : static_cast<unsigned char>(block[i]);
  return tar_number(block, 148, 8) == sum;
}

// Each record is "LENGTH name=value\n".
Result<void> read_pax(std::string_view text, std::map<std::string, std::string>& out) {
  while (!text.empty()) {
    const size_t blank = text.find(' ');
    const size_t length = parse_decimal(text.substr(0, blank)).value_or(0);
    const size_t equals = text.find('=');
    if (length == 0 || length > text.size() || equals >= length - 1 || blank >= equals)
      return bad_tar("a pax header is malformed");
    out[std::string(text.substr(blank + 1, equals - blank - 1))] = text.substr(equals + 1, length - equals - 2);
    text.remove_prefix(length);
  }
  return {};
}

}  // namespace

Task<Result<std::string_view>> TarReader::peek(size_t max) {
  if (left_ == 0) co_return std::string_view();
  CO_TRY(const std::string_view bytes, co_await archive_.peek(std::min<uint64_t>(max, left_)));
  if (bytes.empty()) co_return bad_tar("it ends within a file");
  co_return bytes;
}

Task<Result<void>> TarReader::skip(size_t n) {
  left_ -= n;
  return archive_.skip(n);
}

Task<Result<size_t>> TarReader::receive(std::span<std::byte> out) {
  if (left_ == 0) co_return size_t{0};
  CO_TRY(const size_t n, co_await archive_.receive(out.first(std::min<uint64_t>(out.size(), left_))));
  if (n == 0) co_return bad_tar("it ends within a file");
  left_ -= n;
  co_return n;
}

void TarReader::begin_content(uint64_t size) {
  left_ = size;
  padding_ = (kTarBlock - size % kTarBlock) % kTarBlock;
}

Task<Result<void>> TarReader::skip_to_next_block() {
  while (left_ > 0 || padding_ > 0) {
    if (left_ == 0) left_ = std::exchange(padding_, 0);
    CO_TRY(const std::string_view bytes, co_await peek(SIZE_MAX));
    CO_TRY(co_await skip(bytes.size()));
  }
  co_return Result<void>();
}

Task<Result<std::optional<TarReader::Entry>>> TarReader::next_entry() {
  Entry entry;
  for (size_t extension_bytes = 0;;) {
    CO_TRY(co_await skip_to_next_block());
    std::string block(kTarBlock, '\0');
    CO_TRY(const size_t received, co_await http::receive_full(archive_, std::as_writable_bytes(std::span(block))));
    if (received < kTarBlock) co_return bad_tar("it ends too early");
    if (block.find_first_not_of('\0') == std::string::npos) co_return std::optional<Entry>();
    const std::optional<uint64_t> size =
        entry.pax.contains("size") ? parse_decimal(entry.pax["size"]) : tar_number(block, 124, 12);
    if (!has_valid_checksum(block) || !size) co_return bad_tar("a header is malformed");
    begin_content(*size);
    const char type = block[156];
    if (type == 'L' || type == 'K' || type == 'x' || type == 'g') {
      extension_bytes += kTarBlock + std::min<uint64_t>(*size, kMaxExtensionBytes);
      if (extension_bytes > kMaxExtensionBytes) co_return bad_tar("an entry's extended headers are too large");
      CO_TRY(const std::string text, co_await http::read_text(*this, kMaxExtensionBytes));
      if (type == 'L') entry.pax["path"] = text.substr(0, text.find('\0'));
      if (type == 'x') CO_TRY(read_pax(text, entry.pax));
      continue;
    }
    // GNU tar has other fields where ustar has the first part of a name.
    const std::string_view folder = tar_text(block, 257, 6) == "ustar" ? tar_text(block, 345, 155) : "";
    entry.name = entry.pax.contains("path")
                     ? entry.pax["path"]
                     : std::string(folder).append(folder.empty() ? "" : "/").append(tar_text(block, 0, 100));
    entry.size = *size;
    const bool sparse =
        std::ranges::any_of(entry.pax, [](const auto& record) { return record.first.starts_with("GNU.sparse."); });
    entry.type = type == '5'                                ? Entry::Type::directory
                 : (type == '0' || type == '\0') && !sparse ? Entry::Type::file
                                                            : Entry::Type::other;
    co_return std::optional(std::move(entry));
  }
}

}  // namespace cairn::swift
