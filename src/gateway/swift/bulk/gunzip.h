// Gunzip: the bytes of a gzip stream, by ISA-L. Its checksum is verified at its end.
#pragma once

#include <memory>
#include <string>

#include "gateway/http/byte_source.h"
#include "mem/pool.h"

struct inflate_state;

namespace cairn::swift {

class Gunzip final : public http::ByteSource {
 public:
  // Both outlive it.
  Gunzip(http::ByteSource& compressed, mem::Pool& pool);
  ~Gunzip() override;

  // Errors: protocol_error, the source's.
  Task<Result<std::string_view>> peek(size_t max) override;
  Task<Result<void>> skip(size_t n) override;
  Task<Result<size_t>> receive(std::span<std::byte> out) override;
  std::optional<uint64_t> remaining() const override { return std::nullopt; }

 private:
  http::ByteSource& compressed_;
  mem::Pool& pool_;
  std::unique_ptr<inflate_state> state_;
  std::string input_;
  std::string output_;
  std::string_view ready_;  // in output_
  bool wants_input_ = true;
};

}  // namespace cairn::swift
