#include "gateway/s3/md5/md5_stream.h"

#include <algorithm>
#include <cstring>
#include <memory>

namespace cairn::s3 {

Task<void> Md5Batch::compress(Md5Work work) {
  queued_.push_back(&work);
  // For a task that is destroyed while it is suspended.
  const auto dequeue = [this](Md5Work* mine) { std::erase(queued_, mine); };
  const std::unique_ptr<Md5Work, decltype(dequeue)> queued(&work, dequeue);
  co_await loop_.yield();
  while (!work.blocks.empty()) run();
}

void Md5Batch::run() {
  md5_lanes(std::span(queued_).first(std::min(queued_.size(), kMd5Lanes)), instructions_);
  std::erase_if(queued_, [](const Md5Work* work) { return work->blocks.empty(); });
}

std::span<const std::byte> Md5Stream::whole_blocks(std::span<const std::byte> bytes) {
  const size_t held = length_ % kMd5Block;
  length_ += bytes.size();
  if (held > 0) {
    const size_t taken = std::min(bytes.size(), kMd5Block - held);
    // cairn-allow(memcpy): less than a block
    std::ranges::copy(bytes.first(taken), std::span(partial_).subspan(held).begin());
    bytes = bytes.subspan(taken);
    if (held + taken == kMd5Block) md5_blocks(state_, partial_);
  }
  const size_t rest = bytes.size() % kMd5Block;
  std::ranges::copy(bytes.last(rest), partial_.begin());  // cairn-allow(memcpy): less than a block
  return bytes.first(bytes.size() - rest);
}

void Md5Stream::update(std::span<const std::byte> bytes) { md5_blocks(state_, whole_blocks(bytes)); }

Task<void> Md5Stream::update(Md5Batch& batch, std::span<const std::byte> bytes) {
  co_await batch.compress({.state = &state_, .blocks = whole_blocks(bytes)});
}

std::string Md5Stream::finish() {
  const uint64_t bits = length_ * 8;
  const std::array<std::byte, kMd5Block> padding = {std::byte{0x80}};
  update(std::span(padding).first(kMd5Block - ((length_ + sizeof(bits)) % kMd5Block)));
  update(std::as_bytes(std::span(&bits, 1)));
  std::string digest(sizeof(state_), '\0');
  std::memcpy(digest.data(), state_.data(), sizeof(state_));  // cairn-allow(memcpy): the digest
  return digest;
}

}  // namespace cairn::s3
