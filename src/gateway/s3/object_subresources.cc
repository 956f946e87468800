#include <algorithm>

#include "gateway/objects/entity.h"
#include "gateway/s3/config/acl_request.h"
#include "gateway/s3/config/documents.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/new_object.h"
#include "gateway/s3/owners.h"
#include "gateway/s3/put_operations.h"
#include "gateway/s3/subresources.h"

namespace cairn::s3 {
namespace {

using access::Action;
using object::Attributes;
using object::EventKind;
using AttributeEdit = std::function<void(Attributes&)>;
using AttributeTask = Task<S3Result<AttributeEdit>>;

Answer get_object_acl(Call& call, const Attributes& attributes) {
  return send_acl(call, owner_of(*call.bucket_state, attributes.owner), attributes.acl);
}

Answer get_object_tags(Call& call, const Attributes& attributes) {
  return send_xml(call, render_tagging(attributes.tags));
}

Answer get_retention(Call& call, const Attributes& attributes) {
  if (!call.config().object_lock) co_return no_object_lock();
  if (attributes.retention.mode == object::LockMode::none) co_return Code::NoSuchObjectLockConfiguration;
  co_return co_await send_xml(call, render_retention(attributes.retention));
}

Answer get_legal_hold(Call& call, const Attributes& attributes) {
  if (!call.config().object_lock) co_return no_object_lock();
  if (!attributes.legal_hold) co_return Code::NoSuchObjectLockConfiguration;
  co_return co_await send_xml(call, render_legal_hold(*attributes.legal_hold));
}

AttributeTask put_object_acl(Call& call, std::string body, const Attributes& now) {
  if (call.config().ownership == access::Ownership::bucket_owner_enforced)
    co_return Code::AccessControlListNotSupported;
  CO_TRY(auto acl, co_await acl_of_request(call, std::move(body), owner_of(*call.bucket_state, now.owner)));
  if (acl) CO_TRY(check_new_acl(call.config(), *acl, call.bucket_state->info.user));
  co_return AttributeEdit([acl = std::move(acl)](Attributes& attributes) { attributes.acl = acl; });
}

AttributeTask put_object_tags(Call& call, std::string /*body*/, const Attributes& /*now*/) {
  co_return AttributeEdit([tags = *call.body_tags](Attributes& attributes) { attributes.tags = tags; });
}

AttributeTask delete_object_tags(Call& /*call*/, std::string /*body*/, const Attributes& /*now*/) {
  co_return AttributeEdit([](Attributes& attributes) { attributes.tags.clear(); });
}

AttributeTask put_retention(Call& call, std::string /*body*/, const Attributes& /*now*/) {
  if (!call.config().object_lock) co_return no_object_lock();
  CO_TRY(check_in_future(*call.body_retention, call.now_unix_ns()));
  co_return AttributeEdit(
      [retention = *call.body_retention](Attributes& attributes) { attributes.retention = retention; });
}

AttributeTask put_legal_hold(Call& call, std::string body, const Attributes& /*now*/) {
  if (!call.config().object_lock) co_return no_object_lock();
  CO_TRY(const bool on, parse_legal_hold(body));
  co_return AttributeEdit([on](Attributes& attributes) { attributes.legal_hold = on; });
}

struct ObjectSubresource {
  std::string_view name;
  std::string_view method;
  Action action;
  Action on_version;
  Answer (*get)(Call& call, const Attributes& attributes) = nullptr;
  AttributeTask (*change)(Call& call, std::string body, const Attributes& now) = nullptr;
  std::optional<EventKind> event{};
};

constexpr ObjectSubresource kObjectSubresources[] = {
    {"acl", "GET", Action::get_object_acl, Action::get_object_version_acl, &get_object_acl},
    {"acl", "PUT", Action::put_object_acl, Action::put_object_version_acl, nullptr, &put_object_acl,
     EventKind::acl_put},
    {"tagging", "GET", Action::get_object_tagging, Action::get_object_version_tagging, &get_object_tags},
    {"tagging", "PUT", Action::put_object_tagging, Action::put_object_version_tagging, nullptr, &put_object_tags,
     EventKind::tags_put},
    {"tagging", "DELETE", Action::delete_object_tagging, Action::delete_object_version_tagging, nullptr,
     &delete_object_tags, EventKind::tags_removed},
    {"retention", "GET", Action::get_object_retention, Action::get_object_retention, &get_retention},
    {"retention", "PUT", Action::put_object_retention, Action::put_object_retention, nullptr, &put_retention,
     EventKind::retention_put},
    {"legal-hold", "GET", Action::get_object_legal_hold, Action::get_object_legal_hold, &get_legal_hold},
    {"legal-hold", "PUT", Action::put_object_legal_hold, Action::put_object_legal_hold, nullptr, &put_legal_hold,
     EventKind::legal_hold_put},
};

// Before the decision, because policies can have conditions on it.
Task<S3Result<std::string>> read_subresource_body(Call& call, const ObjectSubresource& row) {
  if (row.method != "PUT") co_return std::string();
  CO_TRY(std::string body, co_await read_document(call, kMaxDocumentBytes, {.etag = false}));
  if (row.name == "tagging") {
    CO_TRY(call.body_tags, parse_tagging(body, kMaxObjectTags));
  } else if (row.name == "retention") {
    CO_TRY(call.body_retention, parse_retention(body));
  }
  co_return body;
}

}  // namespace

bool has_object_subresource(std::string_view method, std::string_view name) {
  return std::ranges::any_of(kObjectSubresources,
                             [&](const auto& row) { return row.method == method && row.name == name; });
}

Answer object_subresource(Call& call) {
  const auto* const row = std::ranges::find_if(kObjectSubresources, [&](const ObjectSubresource& each) {
    return each.method == call.request.head().method_text && has_parameter(call.query, each.name);
  });
  ASSERT(row != std::end(kObjectSubresources));
  CO_TRY(const object::ObjectName name, object_name_of(call));
  const Action action = name.version ? row->on_version : row->action;
  if (row->change != nullptr) CO_TRY(check_unsupported_headers(call.headers(), {.acl = row->name == "acl"}));
  CO_TRY(std::string body, co_await read_subresource_body(call, *row));
  const auto info = co_await call.store().head(call.bucket, name, call.context());
  if (!info)
    co_return lookup_error(
        call, objects::hide_from(call.requester, action, *call.bucket_state, call.key, info.error(), false));
  CO_TRY(authorize(call, action, &*info));
  if (row->get != nullptr) {
    set_version_header(call, info->version);
    co_return co_await row->get(call, info->attributes);
  }
  CO_TRY(const AttributeEdit change, co_await row->change(call, std::move(body), info->attributes));
  // The key may have another object by now, so the decision is made again on what is really changed.
  const auto apply = [&](object::ObjectInfo& now) -> Result<void> {
    if (!authorize(call, action, &now)) return objects::access_denied();
    if (now.attributes.owner != info->attributes.owner) return Errc::condition_failed;
    change(now.attributes);
    return {};
  };
  const auto changed = co_await call.store().update_object(
      call.bucket, name, {apply, bypasses_governance(call, call.key), row->event}, call.context());
  if (!changed) co_return lookup_error(call, changed.error());
  set_version_header(call, changed->version);
  co_return co_await send_nothing(call, row->method == "DELETE" ? 204 : 200);
}

}  // namespace cairn::s3
