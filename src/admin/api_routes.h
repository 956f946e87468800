// The routes of the admin API and the values that handlers share. Internal to admin/.
#pragma once

#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "admin/api.h"

namespace cairn::admin {

enum class Input { none, body, query, page };

enum class Trait {
  none,
  open,     // needs no token, and says nothing secret
  monitor,  // takes a remembered token while the system group is unavailable
  metrics,  // the same, and open for callers on this machine
  volumes,  // served by the volume manager, once it knows which volumes there are
};

// A routed request.
struct Api::Call {
  const Request& request;
  std::string_view argument;  // what "{}" in the route's path matched, decoded
  Rng& secrets;               // for those that the response reveals
};

struct Api::Route {
  std::string_view method;
  std::string_view path;  // may have "{}", which matches one segment
  Roles roles;
  Task<Response> (Api::*handler)(const Call& call);
  // Of a route that changes something: what its handler reads. Anything else is refused rather than ignored.
  Input input = Input::none;
  Trait trait = Trait::none;
  // Of a route that takes an Idempotency-Key: the response of `handler` for what it has created with these secrets, or
  // 404. It changes nothing.
  Task<Response> (Api::*recall)(const Call& call) = nullptr;
};

inline Response json_response(const nlohmann::json& body, int status = 200) {
  // Bytes that aren't UTF-8 (a key's note from an older release, say) must not end the process.
  return {.status = status, .body = body.dump(2, ' ', false, nlohmann::json::error_handler_t::replace) + "\n"};
}

// What another node has responded.
Response unpack_response(const Result<std::string>& bytes);
// Turns /v1/nodes/NODE/PATH into /v1/PATH and returns NODE, for the paths that are about one node.
std::optional<std::string> take_node_from_path(std::string& path);

nlohmann::json to_json(const ShardStatus& shard);
nlohmann::json to_json(const DeviceStatus& device);
Result<Id128> parse_device_id(std::string_view text);
// What a target is called, and the numbers of a volume in it.
nlohmann::json names_of(const block::TargetRecord& target);
nlohmann::json numbers_of(uint32_t number);
// Those that are connected to this target. `number`: of the volume in question, or 0.
void add_sessions(nlohmann::json& list, const std::vector<block::HostSession>& sessions, std::string_view target,
                  uint32_t number);

// Longer ones are refused before anybody looks at them. NQNs and IQNs have at most 223.
inline constexpr size_t kMaxNameBytes = 223;

// The body as a JSON object with members of this list only; an empty body is {}.
Result<nlohmann::json> parse_body(const Request& request, std::initializer_list<std::string_view> known);
// False also for null, which many serializers write for a member that is not set.
bool has_member(const nlohmann::json& body, const char* name);
// A text member: empty when missing; invalid_argument when it isn't a text or longer than `limit` bytes.
Result<std::string> text_member(const nlohmann::json& body, const char* name, size_t limit);
// A whole number from 0, also in the form 1.0 or 1e6, or `missing`.
Result<uint64_t> number_member(const nlohmann::json& body, const char* name, uint64_t missing);
// The same, or a text such as "500MB".
Result<uint64_t> size_member(const nlohmann::json& body, const char* name, uint64_t missing);
// The same, or a text such as "200MB/s".
Result<uint64_t> rate_member(const nlohmann::json& body, const char* name, uint64_t missing);
// false when missing.
Result<bool> flag_member(const nlohmann::json& body, const char* name);
Result<std::optional<bool>> optional_flag_member(const nlohmann::json& body, const char* name);
// "true"/"1" or absent for the one query parameter `name`; everything else is invalid_argument.
Result<bool> flag_parameter(const Request& request, std::string_view name);
// For a create with "idempotent" that finds a resource other than it asks for. `difference`: "another size".
Error exists_with(std::string_view kind, std::string_view name, std::string_view difference);
// The one query parameter `name`, decoded, or "".
Result<std::string> text_parameter(const Request& request, std::string_view name);

}  // namespace cairn::admin
