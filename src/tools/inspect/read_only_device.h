// ReadOnlyDevice: a device that is only looked at. It is opened for reading, so nothing here could change it, and not
// while anything else has it open for itself: what stands on the device of a running node changes while it is read.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/fd.h"
#include "base/status.h"
#include "engine/block_device.h"

namespace cairn::inspect {

class ReadOnlyDevice final : public engine::BlockDevice {
 public:
  // Errors: busy (a running cairnd has it), and what the system says.
  static Result<std::unique_ptr<ReadOnlyDevice>> open(const std::string& path, Loop& loop);

  // Reads only; asserted.
  void submit(engine::IoRequest& request) override;
  uint64_t size_bytes() const override { return size_; }
  bool supports_discard() const override { return false; }
  Loop& loop() override { return loop_; }
  int fd() const { return fd_.get(); }

 private:
  ReadOnlyDevice(Fd fd, uint64_t size, Loop& loop) : fd_(std::move(fd)), size_(size), loop_(loop) {}
  static void complete(void* request);

  Fd fd_;
  uint64_t size_;
  Loop& loop_;
};

}  // namespace cairn::inspect
