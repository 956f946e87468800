// EtcdClient: the calls of etcd's v3 API that Cairn uses, by its JSON gateway over TLS. Blocks; one thread at a time.
//
// A call that an endpoint fails to answer goes to the next one, so it may be executed twice. Errors: unavailable (no
// endpoint gave an answer; the outcome is unknown), condition_failed (etcd refused it).
#pragma once

#include <atomic>
#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "cluster/etcd/certificates.h"
#include "cluster/survey.h"
#include "system/http_client.h"

namespace cairn::cluster {

class EtcdClient {
 public:
  struct Item {
    std::string key;
    std::string value;
    uint64_t created = 0;  // revisions
    uint64_t modified = 0;
  };

  EtcdClient(std::string authority_certificate, Certificate own);
  // Drops the open connections.
  void set_credentials(std::string authority_certificate, Certificate own);

  // host:port each, the preferred one first.
  void set_endpoints(std::vector<std::string> endpoints);
  // These two: after a call has succeeded.
  const std::string& endpoint() const { return endpoints_.at(current_); }
  void use_next_endpoint() { current_ = (current_ + 1) % endpoints_.size(); }
  // From any thread: the call in flight and all later ones fail soon.
  void interrupt() { interrupted_ = true; }

  // Linearizable. Only items modified after the revision `after`.
  Result<std::vector<Item>> get(const std::string& key, bool is_prefix, uint64_t after = 0);
  // In the order of their keys, from `begin` up to but without `end`.
  Result<std::vector<Item>> get_range(const std::string& begin, const std::string& end);
  // At most 128 operations and 1.5 MiB. No key may be in two of them.
  struct Writes {
    std::vector<std::pair<std::string, std::string>> puts{};     // key and value
    std::vector<std::pair<std::string, std::string>> deletes{};  // begin and end
  };
  // All or none. False: the key's revision is not `modified` (0: absent).
  Result<bool> write_if(const std::string& key, uint64_t modified, const Writes& writes);
  Result<void> put(const std::string& key, uint64_t lease);
  // Frees the space of what was overwritten or deleted up to that revision.
  Result<void> compact(uint64_t revision);
  Result<void> erase(const std::string& key);

  Result<uint64_t> grant_lease(Duration ttl);
  // False: it has expired.
  Result<bool> renew_lease(uint64_t lease);

  // Whether that member itself serves a linearizable read.
  bool is_serving(const std::string& endpoint);
  // As the answering member knows them.
  Result<std::vector<EtcdMember>> members();
  // All members, with the new one.
  Result<std::vector<EtcdMember>> add_learner(const std::string& peer);
  Result<void> promote(uint64_t member);
  Result<void> remove(uint64_t member);

 private:
  Result<nlohmann::json> call(const char* path, const nlohmann::json& request);
  Result<nlohmann::json> post(const std::string& url, const std::string& body);

  std::vector<std::string> endpoints_;
  size_t current_ = 0;
  system::HttpClient http_;
  system::HttpRequest request_;  // only the URL and the body change
  // cairn-allow(lock): set by the thread that stops the node while the control thread blocks
  std::atomic<bool> interrupted_{false};
};

}  // namespace cairn::cluster
