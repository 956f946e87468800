// Which operation a request asks for: one table of method, level and sub-resource.
// Reference: the requests of the Amazon S3 API.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "gateway/s3/call.h"
#include "gateway/s3/error.h"
#include "gateway/s3/uri.h"

namespace cairn::s3 {

enum class Level : uint8_t { service, bucket, object };

struct Operation {
  std::string_view name;  // in metrics and logs
  Answer (*serve)(Call& call);
  std::string_view method{};  // empty: route() or the handler chooses it by another rule
  Level level = Level::service;
  std::string_view subresource{};
  // What is authorized before the operation begins. None: the operation does that itself, because the action depends
  // on the sub-resource, the object or the body.
  std::optional<access::Action> action{};
};

std::span<const Operation> all_operations();
const Operation* operation_of(Answer (*serve)(Call& call));

// Whether a query parameter of this name selects another operation than the method alone does.
bool is_subresource(std::string_view name);

struct Target {
  std::string_view method;
  bool has_bucket = false;
  bool has_key = false;
  bool has_copy_source = false;
};
// Errors: NotImplemented for a sub-resource that this server doesn't have (never the operation without it: PUT ?acl
// must not overwrite the object), MethodNotAllowed.
S3Result<const Operation*> route(const Target& target, const QueryParameters& query);
// What Allow says when route() gave MethodNotAllowed: "PUT, GET". RFC 9110, section 15.5.6.
std::string allowed_methods(const Target& target);

}  // namespace cairn::s3
