#include "kv/file_table.h"

#include <algorithm>
#include <cstring>
#include <optional>

#include "base/crc32c.h"
#include "base/endian.h"

namespace cairn::kv {
namespace {

// Followed by the extents of both copies of the table.
struct RootHeader {
  static constexpr std::array<char, 8> kMagic = {'C', 'A', 'I', 'R', 'N', 'F', 'S', 'R'};
  static constexpr uint32_t kVersion = 1;

  std::array<char, 8> magic{};
  Le32 crc;    // of what follows this field
  Le32 bytes;  // of header and extents
  Le32 version;
  Le32 table_crc;
  Id128 device;
  Le64 generation;
  Le64 table_bytes;
};
static_assert(sizeof(RootHeader) == 56);
constexpr size_t kRootCrcStart = offsetof(RootHeader, bytes);

// LEB128.
void put_number(std::string& out, uint64_t number) {
  for (; number >= 0x80; number >>= 7) out += static_cast<char>(number | 0x80);
  out += static_cast<char>(number);
}

void put_text(std::string& out, std::string_view text) {
  put_number(out, text.size());
  out += text;
}

void put_extents(std::string& out, const DeviceExtents& extents) {
  put_number(out, extents.size());
  for (const DeviceExtent& extent : extents) {
    put_number(out, extent.offset / kExtentUnitBytes);
    put_number(out, extent.length / kExtentUnitBytes);
  }
}

// After the first malformed field, all fields are empty.
class FieldParser {
 public:
  explicit FieldParser(std::string_view bytes) : rest_(bytes) {}

  bool failed() const { return failed_; }
  bool consumed_all() const { return !failed_ && rest_.empty(); }

  uint64_t number() {
    uint64_t value = 0;
    for (int shift = 0; shift < 64 && !rest_.empty() && !failed_; shift += 7) {
      const auto byte = static_cast<uint8_t>(rest_.front());
      rest_.remove_prefix(1);
      value |= uint64_t{byte & 0x7fU} << shift;
      if (byte < 0x80) return value;
    }
    failed_ = true;
    return 0;
  }

  std::string text() {
    const uint64_t size = number();
    failed_ |= size > rest_.size();
    if (failed_) return {};
    std::string value(rest_.substr(0, size));
    rest_.remove_prefix(size);
    return value;
  }

  DeviceExtents extents() {
    constexpr uint64_t kMaxUnits = uint64_t{1} << 46;
    DeviceExtents list;
    for (uint64_t count = number(); count > 0; --count) {
      const uint64_t first = number();
      const uint64_t units = number();
      failed_ |= units == 0 || units > kMaxUnits || first > kMaxUnits;
      if (failed_) return {};
      list.push_back({first * kExtentUnitBytes, units * kExtentUnitBytes});
    }
    return list;
  }

 private:
  std::string_view rest_;
  bool failed_ = false;
};

std::string encode_root(const TableRoot& root) {
  std::string bytes(sizeof(RootHeader), '\0');
  for (const DeviceExtents& copy : root.copies) put_extents(bytes, copy);
  RootHeader header{.magic = RootHeader::kMagic,
                    .crc = 0,
                    .bytes = static_cast<uint32_t>(bytes.size()),
                    .version = RootHeader::kVersion,
                    .table_crc = root.table_crc,
                    .device = root.device,
                    .generation = root.generation,
                    .table_bytes = root.table_bytes};
  std::memcpy(bytes.data(), &header, sizeof header);
  header.crc = crc32c(bytes.data() + kRootCrcStart, bytes.size() - kRootCrcStart);
  std::memcpy(bytes.data(), &header, sizeof header);
  return bytes;
}

Result<TableRoot> decode_root(std::string_view slot, Id128 device) {
  RootHeader header;
  std::memcpy(&header, slot.data(), sizeof header);
  if (header.magic != RootHeader::kMagic || header.bytes < sizeof header || header.bytes > slot.size() ||
      header.crc != crc32c(slot.data() + kRootCrcStart, header.bytes - kRootCrcStart)) {
    return Errc::corrupt;
  }
  if (header.version != RootHeader::kVersion) {
    return Error(Errc::unsupported, "its metadata store was written by a newer release: upgrade this node");
  }
  TableRoot root{.device = header.device,
                 .generation = header.generation,
                 .table_bytes = header.table_bytes,
                 .table_crc = header.table_crc};
  FieldParser parser(slot.substr(sizeof header, header.bytes - sizeof header));
  for (DeviceExtents& copy : root.copies) {
    copy = parser.extents();
    if (total_bytes(copy) < root.table_bytes) return Errc::corrupt;
  }
  if (!parser.consumed_all() || root.device != device) return Errc::corrupt;
  return root;
}

}  // namespace

std::string FileTable::encode() const {
  std::string bytes;
  put_extents(bytes, owned);
  put_number(bytes, files.size());
  for (const auto& [name, file] : files) {
    put_text(bytes, name);
    put_number(bytes, file.size);
    put_text(bytes, file.tail);
    put_extents(bytes, file.extents);
  }
  return bytes;
}

Result<FileTable> FileTable::decode(std::string_view bytes) {
  const Error malformed(Errc::corrupt, "the file table of its metadata store is malformed");
  FieldParser parser(bytes);
  FileTable table{.owned = parser.extents(), .files = {}};
  for (uint64_t count = parser.number(); count > 0 && !parser.failed(); --count) {
    std::string name = parser.text();
    FileEntry file{.size = parser.number(), .tail = parser.text(), .extents = parser.extents()};
    if (file.tail.size() > file.size || file.bytes_in_extents() > total_bytes(file.extents)) return malformed;
    if (!table.files.emplace(std::move(name), std::move(file)).second) return malformed;
  }
  if (!parser.consumed_all()) return malformed;
  return table;
}

Result<void> erase_roots(RawDevice& device) {
  const PageBuffer zeroes = PageBuffer::copy_of(std::string(kDevicePageBytes, '\0'));
  for (const auto& pair : TableRoot::kSlots) {
    for (const uint64_t slot : pair) TRY(device.write(slot, zeroes.span()));
  }
  return device.flush();
}

Result<void> write_table(RawDevice& device, const TableRoot& root, std::string_view table) {
  const PageBuffer root_pages = PageBuffer::copy_of(encode_root(root));
  if (root_pages.span().size() > TableRoot::kSlotBytes) {
    return Error(Errc::too_large, "the file table of the metadata store is too fragmented");
  }
  const PageBuffer table_pages = PageBuffer::copy_of(table);
  for (const DeviceExtents& copy : root.copies) TRY(write_extents(device, copy, 0, table_pages.span()));
  TRY(device.flush());
  for (const uint64_t slot : TableRoot::kSlots[root.generation % 2]) TRY(device.write(slot, root_pages.span()));
  return device.flush();
}

Result<TableRoot> read_root(RawDevice& device, Id128 id) {
  std::optional<TableRoot> newest;
  const PageBuffer pages(TableRoot::kSlotBytes);
  for (const auto& pair : TableRoot::kSlots) {
    std::optional<Error> unreadable;
    bool intact = false;
    for (const uint64_t slot : pair) {
      if (Result<void> done = device.read(slot, pages.span()); !done) {
        unreadable = std::move(done).error();
        continue;
      }
      auto root = decode_root(pages.view(), id);
      if (root.code() == Errc::unsupported) return root;
      intact |= root.has_value();
      if (root && (!newest || root->generation > newest->generation)) newest = *std::move(root);
    }
    // The slot that can't be read may hold the newest root.
    if (unreadable && !intact) return *std::move(unreadable);
  }
  if (newest) return *std::move(newest);
  return Error(Errc::corrupt, "all copies of the root of its metadata store are corrupt");
}

Result<FileTable> read_table(RawDevice& device, const TableRoot& root) {
  Error problem(Errc::corrupt, "both copies of the file table of its metadata store are corrupt");
  const PageBuffer pages(root.table_bytes);
  for (const DeviceExtents& copy : root.copies) {
    if (Result<void> done = read_extents(device, copy, 0, pages.span()); !done) {
      problem = std::move(done).error();
      continue;
    }
    const std::string_view bytes = pages.view().substr(0, root.table_bytes);
    if (crc32c(bytes.data(), bytes.size()) == root.table_crc) return FileTable::decode(bytes);
  }
  return problem;
}

}  // namespace cairn::kv
