#include "srpc/stream/output.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/assert.h"
#include "base/crc32c.h"
#include "mem/checksums.h"
#include "mem/copy.h"
#include "srpc/stream/bundle.h"

namespace cairn::srpc::stream {
namespace {

// After this many messages without bulk the next bulk one is promised to be padded, so that the receiver may read
// ahead. One padded message (4 KiB of zeroes) per that many others costs nothing that can be measured.
constexpr uint32_t kCalmAfter = 64;
// Sent bytes, and items, at the front that are worth moving the rest for.
constexpr size_t kCompactAt = 256 * 1024;
constexpr size_t kCompactItemsAt = 1024;
constexpr size_t kFirstBuffer = 4096;
// With more payload than this, a receive of its own costs a message next to nothing.
constexpr size_t kBundleUpTo = 64 << 10;

// One entry for each page, from the start of `table`.
void write_checksums(const mem::BufChain& data, std::span<std::byte> table) {
  mem::for_each_checksum(data, [table](size_t index, uint32_t value) {
    const Le32 crc = value;
    // cairn-allow(memcpy): framing or metadata, never payload
    std::memcpy(table.data() + index * sizeof crc, &crc, sizeof crc);
  });
}

}  // namespace

void Output::promise(Header& header) {
  if (header.is_bulk()) {
    header.pad_shift = promised_shift_;
    promised_shift_ = 0;
    calm_messages_ = 0;
  } else if (++calm_messages_ == kCalmAfter) {
    promised_shift_ = kMaxWindowShift;
  }
  header.window_shift = promised_shift_;
}

void Output::write(const Header& header, std::span<const std::byte> metadata, std::span<const std::byte> memory_block,
                   const mem::BufChain& data, bool with_data, std::span<std::byte> out) {
  encode_header(header, out);
  size_t filled = kHeaderBytes;
  for (const auto part : {metadata, memory_block}) {
    // cairn-allow(memcpy): framing or metadata, never payload
    if (!part.empty()) std::memcpy(out.data() + filled, part.data(), part.size());
    filled += part.size();
  }
  if (filled > kHeaderBytes) {
    const Le32 crc = crc32c(out.subspan(kHeaderBytes, filled - kHeaderBytes));
    // cairn-allow(memcpy): framing or metadata, never payload
    std::memcpy(out.data() + filled, &crc, sizeof crc);
    filled += sizeof crc;
  }
  if (!header.unchecked) write_checksums(data, out.subspan(filled));
  if (header.is_bulk()) {
    filled += sizeof(Le32) * header.crc_count();
    std::ranges::fill(out.subspan(filled), std::byte{0});  // the padding
  }
  if (!with_data) return;
  size_t to = out.size() - data.size();
  data.for_each([&](std::span<const std::byte> piece) {
    mem::copy_payload(copied_, out.subspan(to, piece.size()), piece);
    to += piece.size();
  });
}

std::span<const std::byte> Output::encode(Header header, std::span<const std::byte> metadata,
                                          const mem::BufChain& data) {
  ASSERT(empty() && data.size() <= kCopyUpTo && metadata.size() <= kMaxMetadata && !header.elsewhere);
  header.metadata_bytes = static_cast<uint16_t>(metadata.size());
  header.data_bytes = static_cast<uint32_t>(data.size());
  header.batch = 0;
  promise(header);
  const std::span<std::byte> out = extend(header.prefix_bytes() + data.size());
  end_ = 0;
  write(header, metadata, {}, data, true, out);
  return out;
}

void Output::keep(std::span<const std::byte> encoded, size_t sent) {
  ASSERT(empty() && encoded.data() == buffer_.data() && sent < encoded.size());
  items_.push_back({.bytes = encoded.size(), .run_bytes = 0, .first_bytes = 0, .data = {}, .sealed = true});
  end_ = encoded.size();
  sent_ = sent;
  queued_bytes_ = encoded.size() - sent;
}

void Output::add(Header header, std::span<const std::byte> metadata, std::span<const std::byte> memory_block,
                 mem::BufChain&& data) {
  ASSERT(data.size() <= kMaxData && (!header.unchecked || header.elsewhere));
  ASSERT(metadata.size() <= kMaxMetadata);
  if (bundle_.members > 0) end_bundle();
  header.metadata_bytes = static_cast<uint16_t>(metadata.size() + memory_block.size());
  header.data_bytes = static_cast<uint32_t>(data.size());
  header.batch = 0;
  promise(header);
  const bool bulk = header.is_bulk();
  const bool inline_data = header.stream_bytes() <= kCopyUpTo;
  const size_t prefix = header.prefix_bytes();
  const size_t bytes = prefix + (inline_data ? header.stream_bytes() : 0);
  write(header, metadata, memory_block, data, inline_data && !header.elsewhere, extend(bytes));
  if (header.elsewhere) data.clear();

  Item& item = open_item();
  item.bytes += bytes;
  if (!bulk) {
    if (item.first_bytes == 0) item.first_bytes = prefix + header.stream_bytes();
    item.run_bytes = item.bytes + (inline_data ? 0 : data.size());
  }
  queued_bytes_ += prefix + data.size();
  if (inline_data) {
    data.clear();
  } else {
    item.data = std::move(data);
  }
}

Output::Item& Output::open_item() {
  if (first_ == items_.size() || items_.back().sealed || !items_.back().data.empty()) items_.emplace_back();
  return items_.back();
}

bool Output::add_to_bundle(Header header, std::span<const std::byte> metadata, mem::BufChain& data) {
  const bool bulk = data.size() >= kBulkBytes;
  if (data.size() > (bulk ? kBundleUpTo : kCopyUpTo) || (!bulk && bundle_.members == 0)) return false;
  if (header.kind != Kind::request && header.kind != Kind::reply) return false;
  ASSERT(metadata.size() <= kMaxMetadata && !header.elsewhere && !header.names_memory);
  header.metadata_bytes = static_cast<uint16_t>(metadata.size());
  header.data_bytes = static_cast<uint32_t>(data.size());
  const size_t bytes = header.descriptor_bytes() + (bulk ? 0 : data.size());
  if (bundle_.members == kMaxBundleMembers || bundle_.descriptors.size() + bytes > kMaxBundleDescriptors ||
      bundle_.data.size() + data.size() > kMaxBundleData) {
    if (!bulk) return false;
    end_bundle();
  }
  if (has_planted_bug_ && bulk && data.size() <= bundle_.data.size()) data = bundle_.data.slice(0, data.size());
  ++bundle_.members;
  bundle_.version = header.version;
  bundle_.descriptors.resize(bundle_.descriptors.size() + bytes);
  write(header, metadata, {}, data, !bulk, std::span(bundle_.descriptors).last(bytes));
  mem::BufChain taken = std::exchange(data, {});
  if (bulk) bundle_.data.append(std::move(taken));
  return true;
}

void Output::end_bundle() {
  Header header;
  header.kind = Kind::bundle;
  header.version = bundle_.version;
  header.batch = static_cast<uint32_t>(bundle_.descriptors.size());
  header.pad_shift = promised_shift_;
  // The next bundle is likely as large, and padding costs less than a second receive for its descriptors.
  const size_t expected = kHeaderBytes + size_t{header.batch} * (bundle_.members > 1 ? 2 : 1);
  if (promised_shift_ > 0) --promised_shift_;
  while (promised_shift_ < kMaxWindowShift && kWindow << promised_shift_ < expected) ++promised_shift_;
  header.window_shift = promised_shift_;
  calm_messages_ = 0;

  const std::span<std::byte> out = extend(bundle_prefix_bytes(header));
  std::ranges::fill(out.first(out.size() - header.batch), std::byte{0});
  encode_header(header, out);
  // cairn-allow(memcpy): framing or metadata, never payload
  std::memcpy(out.last(header.batch).data(), bundle_.descriptors.data(), header.batch);
  queued_bytes_ += out.size() + bundle_.data.size();
  Item& item = open_item();
  item.bytes += out.size();
  item.data = std::exchange(bundle_.data, {});
  bundle_.descriptors.clear();
  bundle_.members = 0;
}

std::span<std::byte> Output::extend(size_t bytes) {
  if (end_ + bytes > buffer_.size()) buffer_.resize(std::max({end_ + bytes, 2 * buffer_.size(), kFirstBuffer}));
  const std::span<std::byte> more(buffer_.data() + end_, bytes);
  end_ += bytes;
  return more;
}

void Output::seal(Item& item, size_t at) {
  if (item.sealed) return;
  item.sealed = true;
  if (item.run_bytes > item.first_bytes) {
    patch_batch({buffer_.data() + at, item.bytes}, static_cast<uint32_t>(item.run_bytes - item.first_bytes));
  }
}

size_t Output::gather(std::span<iovec> out) {
  if (bundle_.members > 0) end_bundle();
  size_t n = 0;
  size_t at = front_;
  size_t skip = sent_;
  for (Item& item : std::span(items_).subspan(first_)) {
    if (n == out.size()) break;
    seal(item, at);
    if (skip < item.bytes) {
      out[n++] = {buffer_.data() + at + skip, item.bytes - skip};
      skip = 0;
    } else {
      skip -= item.bytes;
    }
    n += item.data.to_iovecs(out.subspan(n), skip);
    at += item.bytes;
    skip = 0;
  }
  return n;
}

void Output::advance(size_t n) {
  ASSERT(n <= queued_bytes_ && bundle_.members == 0);
  queued_bytes_ -= n;
  sent_ += n;
  while (!empty()) {
    Item& first = items_[first_];
    const size_t size = first.bytes + first.data.size();
    if (sent_ < size) break;
    sent_ -= size;
    front_ += first.bytes;
    first.data.clear();
    ++first_;
  }
  if (empty()) {
    ASSERT(sent_ == 0 && queued_bytes_ == 0);
    clear();
  } else if (front_ >= kCompactAt || first_ >= kCompactItemsAt) {
    compact();
  }
}

void Output::compact() {
  buffer_.erase(buffer_.begin(), buffer_.begin() + static_cast<ptrdiff_t>(front_));
  end_ -= std::exchange(front_, 0);
  items_.erase(items_.begin(), items_.begin() + static_cast<ptrdiff_t>(std::exchange(first_, 0)));
}

void Output::clear() {
  if (bundle_.members > 0) bundle_ = {};
  items_.clear();
  first_ = 0;
  front_ = 0;
  end_ = 0;
  sent_ = 0;
  queued_bytes_ = 0;
}

}  // namespace cairn::srpc::stream
