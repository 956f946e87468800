#include "gateway/objects/request_facts.h"

#include "gateway/http/date.h"

namespace cairn::objects {

std::string_view address_of_peer(std::string_view peer) {
  peer = peer.substr(0, peer.rfind(':'));
  return peer.starts_with('[') && peer.ends_with(']') ? peer.substr(1, peer.size() - 2) : peer;
}

std::vector<std::string> RequestFacts::values(std::string_view key) const {
  if (key == "aws:sourceip") return {std::string(address_of_peer(request_.peer()))};
  if (key == "aws:securetransport") return {request_.is_tls() ? "true" : "false"};
  if (key == "aws:currenttime") return {http::format_iso8601_ms(clock_.unix_ns())};
  if (key == "aws:epochtime") return {std::to_string(clock_.unix_ns() / 1'000'000'000)};
  if (key != "aws:referer" && key != "aws:useragent") return {};
  const auto header = request_.headers().get(key == "aws:referer" ? "referer" : "user-agent");
  if (!header) return {};
  return {std::string(*header)};
}

}  // namespace cairn::objects
