// Output: the queue of what a stream still has to send. Messages are encoded once, payload stays where it is, and all
// goes out in as few pieces as possible.
//
//   items:   [small small small bulk-prefix | payload] [small | payload] [small small]
//             `---------- bytes ----------'
#pragma once

#include <sys/uio.h>

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "base/metrics.h"
#include "mem/buf_chain.h"
#include "srpc/wire.h"

namespace cairn::srpc::stream {

class Output {
 public:
  // `copied`: the pool's counter, for payload too small to be worth a piece of its own.
  explicit Output(Counter& copied) : copied_(copied) {}

  // Sets the header's lengths and promises. With header.elsewhere the data is checksummed, if at all, and not sent.
  // `memory_block` goes behind the metadata.
  void add(Header header, std::span<const std::byte> metadata, std::span<const std::byte> memory_block,
           mem::BufChain&& data);

  // In place of add(), for a peer with kFeatureBundles. The bundle ends with the next add() or gather(). False: the
  // message is of no use in a bundle, and nothing was taken.
  bool add_to_bundle(Header header, std::span<const std::byte> metadata, mem::BufChain& data);
  // For the simulator to find: a member gets the payload of the bundle's first.
  void plant_bug() { has_planted_bug_ = true; }

  // Payload up to this is copied: that costs less than another piece in the system call.
  static constexpr size_t kCopyUpTo = 1024;
  // For a message with no more payload than that which is sent at once, while nothing is queued: its bytes, valid until
  // the next call. What couldn't be sent of them is queued by keep().
  std::span<const std::byte> encode(Header header, std::span<const std::byte> metadata, const mem::BufChain& data);
  void keep(std::span<const std::byte> encoded, size_t sent);

  bool empty() const { return first_ == items_.size() && bundle_.members == 0; }
  size_t queued_bytes() const { return queued_bytes_ + bundle_.descriptors.size() + bundle_.data.size(); }
  // The next pieces to send; valid until the next call of add or advance. 0 when empty.
  size_t gather(std::span<iovec> out);
  // The first `n` bytes are sent.
  void advance(size_t n);
  void clear();

 private:
  struct Item {
    size_t bytes = 0;        // in buffer_, right behind those of the item before
    size_t run_bytes = 0;    // those of them, from the start, that are messages which aren't bulk
    size_t first_bytes = 0;  // of the first of these
    mem::BufChain data;
    bool sealed = false;  // part of it has been gathered: its bytes don't change any more
  };

  struct Bundle {
    size_t members = 0;
    uint8_t version = 0;
    std::vector<std::byte> descriptors;
    mem::BufChain data;
  };

  void end_bundle();
  // The item that more bytes can join.
  Item& open_item();
  // Sets what the header says about this and the following messages.
  void promise(Header& header);
  // Everything in front of the payload, and that too if `with_data`.
  void write(const Header& header, std::span<const std::byte> metadata, std::span<const std::byte> memory_block,
             const mem::BufChain& data, bool with_data, std::span<std::byte> out);
  // `bytes` more at the end of the buffer, with anything in them.
  std::span<std::byte> extend(size_t bytes);
  void seal(Item& item, size_t at);
  void compact();

  Counter& copied_;
  // Neither shrinks, nor is cleared where it will be written anyway. In use are [front_, end_) and what is behind
  // first_.
  std::vector<std::byte> buffer_;
  size_t front_ = 0;
  size_t end_ = 0;
  std::vector<Item> items_;
  size_t first_ = 0;
  size_t sent_ = 0;  // of the first item
  size_t queued_bytes_ = 0;
  Bundle bundle_;  // behind all items
  bool has_planted_bug_ = false;
  uint8_t promised_shift_ = 0;
  uint32_t calm_messages_ = 0;  // without bulk between them
};

}  // namespace cairn::srpc::stream
