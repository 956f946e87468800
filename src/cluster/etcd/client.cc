#include "cluster/etcd/client.h"

#include <fmt/format.h>

#include <charconv>
#include <nlohmann/json.hpp>
#include <span>
#include <utility>

#include "base/base64.h"

namespace cairn::cluster {
namespace {

using nlohmann::json;

constexpr Duration kEtcdConnectTimeout = seconds(1);
// Longer than an election in etcd.
constexpr Duration kEtcdCallTimeout = seconds(3);
constexpr size_t kMaxEtcdReplyBytes = size_t{16} << 20;
constexpr std::string_view kHttps = "https://";

std::string encoded(const std::string& bytes) { return to_base64(std::as_bytes(std::span(bytes))); }

// The gateway leaves out what is empty, zero or false, and writes 64-bit numbers as text.
const json& field(const json& object, const char* name) {
  static const json kAbsent;
  const auto found = object.find(name);
  return found == object.end() ? kAbsent : *found;
}

std::string text_in(const json& value) { return value.is_string() ? value.get<std::string>() : ""; }

uint64_t number_in(const json& value) {
  const std::string text = text_in(value);
  uint64_t number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

std::vector<EtcdClient::Item> items_in(const json& reply) {
  std::vector<EtcdClient::Item> items;
  for (const json& item : field(reply, "kvs")) {
    items.push_back({.key = from_base64(text_in(field(item, "key"))).value_or(""),
                     .value = from_base64(text_in(field(item, "value"))).value_or(""),
                     .created = number_in(field(item, "create_revision")),
                     .modified = number_in(field(item, "mod_revision"))});
  }
  return items;
}

std::vector<EtcdMember> members_in(const json& reply) {
  std::vector<EtcdMember> members;
  for (const json& member : field(reply, "members")) {
    const json& urls = field(member, "peerURLs");
    std::string peer = urls.is_array() && !urls.empty() ? text_in(urls.front()) : "";
    if (peer.starts_with(kHttps)) peer.erase(0, kHttps.size());
    members.push_back({.id = number_in(field(member, "ID")),
                       .name = text_in(field(member, "name")),
                       .peer = std::move(peer),
                       .learner = field(member, "isLearner") == true});
  }
  return members;
}

// Of gRPC's status codes, those that every member would give alike.
bool is_refusal(const json& reply) {
  const json& code = field(reply, "code");
  const bool from_learner = text_in(field(reply, "message")).find("not supported for learner") != std::string::npos;
  return !from_learner && (code == 3 || code == 5 || code == 6 || code == 9);
}

}  // namespace

EtcdClient::EtcdClient(std::string authority_certificate, Certificate own) {
  set_credentials(std::move(authority_certificate), std::move(own));
}

void EtcdClient::set_credentials(std::string authority_certificate, Certificate own) {
  http_ = system::HttpClient();
  request_ = {.response_bytes_max = kMaxEtcdReplyBytes,
              .timeout = kEtcdCallTimeout,
              .connect_timeout = kEtcdConnectTimeout,
              .needs_http_1 = true,
              .is_cancelled = [this] { return interrupted_.load(); },
              .ca_pem = std::move(authority_certificate),
              .client_certificate_pem = std::move(own.certificate),
              .client_key_pem = std::move(own.key)};
}

void EtcdClient::set_endpoints(std::vector<std::string> endpoints) {
  if (endpoints == endpoints_) return;
  endpoints_ = std::move(endpoints);
  current_ = 0;
}

Result<json> EtcdClient::post(const std::string& url, const std::string& body) {
  // Without it, the system's authorities would be trusted.
  if (request_.ca_pem.empty()) return Error(Errc::unavailable, "the cluster's CA certificate is missing");
  request_.url = url;
  request_.body = body;
  const auto response = http_.send(request_);
  if (!response) return Error(Errc::unavailable, response.error().summary);
  const int status = response->status;
  json reply = json::parse(response->body, nullptr, false);
  if (!reply.is_object()) return Error(Errc::unavailable, fmt::format("HTTP status {} without JSON", status));
  if (status == 200 && !reply.contains("error")) return reply;
  // Streaming calls wrap their error.
  const json& error = field(reply, "error").is_object() ? field(reply, "error") : reply;
  return Error(is_refusal(error) ? Errc::condition_failed : Errc::unavailable, text_in(field(error, "message")));
}

Result<json> EtcdClient::call(const char* path, const json& request) {
  const std::string body = request.dump();
  Error last(Errc::unavailable, "no etcd member is known");
  for (size_t tries = 0; tries < endpoints_.size() && !interrupted_; ++tries) {
    const std::string& endpoint = endpoints_[current_];
    auto reply = post(fmt::format("{}{}/v3/{}", kHttps, endpoint, path), body);
    if (reply.code() != Errc::unavailable) return reply;
    last = std::move(reply).error().with_context(endpoint);
    use_next_endpoint();
  }
  return last;
}

Result<std::vector<EtcdClient::Item>> EtcdClient::get(const std::string& key, bool is_prefix, uint64_t after) {
  json request = {{"key", encoded(key)}, {"min_mod_revision", std::to_string(after + 1)}};
  if (is_prefix) request["range_end"] = encoded(key + '\xff');
  TRY(const json reply, call("kv/range", request));
  return items_in(reply);
}

bool EtcdClient::is_serving(const std::string& endpoint) {
  return post(fmt::format("{}{}/v3/kv/range", kHttps, endpoint), json{{"key", encoded("/")}}.dump()).has_value();
}

Result<std::vector<EtcdClient::Item>> EtcdClient::get_range(const std::string& begin, const std::string& end) {
  TRY(const json reply, call("kv/range", {{"key", encoded(begin)}, {"range_end", encoded(end)}}));
  return items_in(reply);
}

Result<bool> EtcdClient::write_if(const std::string& key, uint64_t modified, const Writes& writes) {
  const json compare = {
      {"key", encoded(key)}, {"target", "MOD"}, {"result", "EQUAL"}, {"mod_revision", std::to_string(modified)}};
  json operations = json::array();
  for (const auto& [name, value] : writes.puts) {
    operations.push_back({{"request_put", {{"key", encoded(name)}, {"value", encoded(value)}}}});
  }
  for (const auto& [begin, end] : writes.deletes) {
    operations.push_back({{"request_delete_range", {{"key", encoded(begin)}, {"range_end", encoded(end)}}}});
  }
  TRY(const json reply, call("kv/txn", {{"compare", json::array({compare})}, {"success", std::move(operations)}}));
  return field(reply, "succeeded") == true;
}

Result<void> EtcdClient::compact(uint64_t revision) {
  TRY(call("kv/compaction", {{"revision", std::to_string(revision)}}));
  return {};
}

Result<void> EtcdClient::put(const std::string& key, uint64_t lease) {
  TRY(call("kv/put", {{"key", encoded(key)}, {"lease", std::to_string(lease)}}));
  return {};
}

Result<void> EtcdClient::erase(const std::string& key) {
  TRY(call("kv/deleterange", {{"key", encoded(key)}}));
  return {};
}

Result<uint64_t> EtcdClient::grant_lease(Duration ttl) {
  TRY(const json reply, call("lease/grant", {{"TTL", std::to_string(ttl.ms() / 1000)}}));
  return number_in(field(reply, "ID"));
}

Result<bool> EtcdClient::renew_lease(uint64_t lease) {
  TRY(const json reply, call("lease/keepalive", {{"ID", std::to_string(lease)}}));
  return number_in(field(field(reply, "result"), "TTL")) > 0;
}

Result<std::vector<EtcdMember>> EtcdClient::members() {
  TRY(const json reply, call("cluster/member/list", json::object()));
  return members_in(reply);
}

Result<std::vector<EtcdMember>> EtcdClient::add_learner(const std::string& peer) {
  TRY(const json reply,
      call("cluster/member/add", {{"peerURLs", json::array({std::string(kHttps) + peer})}, {"isLearner", true}}));
  return members_in(reply);
}

Result<void> EtcdClient::promote(uint64_t member) {
  TRY(call("cluster/member/promote", {{"ID", std::to_string(member)}}));
  return {};
}

Result<void> EtcdClient::remove(uint64_t member) {
  TRY(call("cluster/member/remove", {{"ID", std::to_string(member)}}));
  return {};
}

}  // namespace cairn::cluster
