// BucketTraffic: one reactor's S3 and Swift requests by bucket. It counts only while somebody watches, so that memory
// doesn't grow with the number of buckets.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "base/time.h"
#include "gateway/http/request.h"
#include "gateway/http/response.h"

namespace cairn::objects {

struct BucketCounts {
  uint64_t requests = 0;
  uint64_t received_bytes = 0;
  uint64_t sent_bytes = 0;
  uint64_t total_us = 0;

  BucketCounts& operator+=(const BucketCounts& other) {
    requests += other.requests;
    received_bytes += other.received_bytes;
    sent_bytes += other.sent_bytes;
    total_us += other.total_us;
    return *this;
  }
  auto fields(this auto& self) { return std::tie(self.requests, self.received_bytes, self.sent_bytes, self.total_us); }
};

class BucketTraffic {
 public:
  // Counts the requests that end while it exists.
  class Watch {
   public:
    explicit Watch(BucketTraffic& traffic) : traffic_(traffic) { traffic_.watches_.push_back(this); }
    Watch(const Watch&) = delete;
    Watch& operator=(const Watch&) = delete;
    ~Watch() { std::erase(traffic_.watches_, this); }

    const std::map<std::string, BucketCounts>& buckets() const { return buckets_; }

   private:
    friend class BucketTraffic;
    BucketTraffic& traffic_;
    std::map<std::string, BucketCounts> buckets_;
  };

  // `bucket` exists: a client can't fill the table with invented names.
  void add(const std::string& bucket, const http::Request& request, const http::ResponseWriter& response,
           Duration took) {
    for (Watch* watch : watches_) {
      // A request that is refused may announce any length.
      const uint64_t received = response.status() < 300 ? request.content_length().value_or(0) : 0;
      watch->buckets_[bucket] += {1, received, response.body_bytes(), static_cast<uint64_t>(took.us())};
    }
  }

 private:
  std::vector<Watch*> watches_;
};

}  // namespace cairn::objects
