#include "gateway/s3/subresources.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/log.h"
#include "gateway/s3/auth/credentials.h"
#include "gateway/s3/config/acl_request.h"
#include "gateway/s3/config/documents.h"
#include "gateway/s3/config/replication_rules.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/new_object.h"
#include "gateway/s3/payload.h"
#include "gateway/s3/put_operations.h"
#include "gateway/s3/replication.h"
#include "gateway/s3/xml_response.h"
#include "gateway/s3/xml_writer.h"
#include "object/policy_warnings.h"

namespace cairn::s3 {
namespace {

using access::Action;
using object::BucketConfig;
using Document = S3Result<std::string>;
// Applied to the configuration as it is at the moment of the change.
using ConfigEdit = std::function<S3Result<void>(BucketConfig&)>;
using EditTask = Task<S3Result<ConfigEdit>>;

Document if_set(bool is_set, std::string document, Code otherwise) {
  return is_set ? Document(std::move(document)) : Document(otherwise);
}

Document with_element(std::string_view root, std::string_view name, std::string_view text) {
  XmlWriter xml(root);
  xml.element(name, text);
  return std::move(xml).finish();
}

template <auto Member, auto Parse>
EditTask set_member(Call& /*call*/, std::string body) {
  CO_TRY(auto value, Parse(body));
  co_return ConfigEdit([value = std::move(value)](BucketConfig& config) {
    config.*Member = value;
    return S3Result<void>();
  });
}

template <auto Member>
S3Result<void> clear_member(BucketConfig& config) {
  config.*Member = {};
  return {};
}

S3Result<object::Tags> parse_bucket_tagging(std::string_view body) { return parse_tagging(body, kMaxBucketTags); }

EditTask set_bucket_acl(Call& call, std::string body) {
  const std::string owner = call.bucket_state->info.user;
  CO_TRY(auto acl, co_await acl_of_request(call, std::move(body), owner));
  co_return ConfigEdit([acl = std::move(acl), owner](BucketConfig& config) -> S3Result<void> {
    if (config.ownership == access::Ownership::bucket_owner_enforced) return Code::AccessControlListNotSupported;
    if (acl) TRY(check_new_acl(config, *acl, owner));
    config.acl = acl;
    return {};
  });
}

EditTask set_policy(Call& call, std::string body) {
  const auto policy = access::Policy::parse(body, access::Policy::Kind::bucket);
  if (!policy) co_return S3Error(Code::MalformedPolicy, policy.error().message());
  if (const auto fits = policy->check_is_about(call.bucket); !fits)
    co_return S3Error(Code::MalformedPolicy, fits.error().message());
  if (http::equals_ignoring_case(call.headers().value("x-amz-confirm-remove-self-bucket-access"), "true")) {
    co_return S3Error(Code::NotImplemented, "A bucket's owner always keeps the right to change its policy.");
  }
  CO_TRY(const auto warnings, co_await object::policy_warnings(call.store(), body, call.bucket, call.context()));
  // S3's response has no place for them, and few clients show headers.
  for (const std::string& warning : warnings) {
    call.response.set_header("x-cairn-warning", warning);
    LOG(warn, "s3: the policy sent for bucket {}: {}", call.bucket, warning);
  }
  co_return ConfigEdit(
      [text = std::move(body), is_public = policy->is_public()](BucketConfig& config) -> S3Result<void> {
        if (is_public && config.public_access_block && config.public_access_block->block_public_policy) {
          return S3Error(Code::AccessDenied, "The bucket's public access block forbids public policies.");
        }
        config.policy = text;
        return {};
      });
}

EditTask set_encryption(Call& /*call*/, std::string body) {
  CO_TRY(auto rule, parse_default_encryption(body));
  co_return ConfigEdit([rule = std::move(rule)](BucketConfig& config) {
    config.encryption = rule.choice;
    config.encryption_switches = rule.switches;
    return S3Result<void>();
  });
}

S3Result<void> clear_encryption(BucketConfig& config) {
  config.encryption = {};
  config.encryption_switches = {};
  return {};
}

constexpr std::string_view kTransitionMinimum = "x-amz-transition-default-minimum-object-size";
constexpr std::string_view kSameMinimum = "all_storage_classes_128K";
constexpr std::string_view kVaryingMinimum = "varies_by_storage_class";

EditTask set_lifecycle(Call& call, std::string body) {
  CO_TRY(auto rules, parse_lifecycle(body));
  for (const object::LifecycleRule& rule : rules) {
    for (const object::Transition& transition : rule.transitions)
      CO_TRY(read_storage_class(call, transition.storage_class));
  }
  const std::string_view minimum = call.headers().value(kTransitionMinimum);
  if (!minimum.empty() && minimum != kSameMinimum && minimum != kVaryingMinimum) {
    co_return S3Error(Code::InvalidArgument,
                      fmt::format("{} must be {} or {}.", kTransitionMinimum, kSameMinimum, kVaryingMinimum));
  }
  co_return ConfigEdit([rules = std::move(rules), varies = minimum == kVaryingMinimum](BucketConfig& config) {
    config.lifecycle = rules;
    config.transition_minimum_varies = varies;
    return S3Result<void>();
  });
}

void describe_lifecycle(Call& call, const BucketConfig& config) {
  call.response.set_header(kTransitionMinimum, config.transition_minimum_varies ? kVaryingMinimum : kSameMinimum);
}

EditTask set_ownership(Call& /*call*/, std::string body) {
  CO_TRY(const access::Ownership ownership, parse_ownership(body));
  co_return ConfigEdit([ownership](BucketConfig& config) -> S3Result<void> {
    if (ownership == access::Ownership::bucket_owner_enforced && config.acl)
      return Code::InvalidBucketAclWithObjectOwnership;
    config.ownership = ownership;
    return {};
  });
}

EditTask set_object_lock(Call& /*call*/, std::string body) {
  CO_TRY(const object::DefaultRetention rule, parse_lock_configuration(body));
  co_return ConfigEdit([rule](BucketConfig& config) {
    config.object_lock = true;
    config.default_retention = rule;
    return S3Result<void>();
  });
}

EditTask set_notifications(Call& call, std::string body) {
  CO_TRY(const auto rules, parse_notifications(body));
  for (const object::NotificationRule& rule : rules) {
    const auto known = co_await call.store().directory().find_webhook(rule.webhook, call.context());
    if (known.code() == Errc::not_found) {
      co_return S3Error(Code::InvalidArgument, "There is no webhook '" + rule.webhook +
                                                   "'. An administrator adds one with 'cairn webhook create'.");
    }
    if (!known) co_return to_s3_error(known.error());
  }
  co_return co_await set_member<&BucketConfig::notifications, &parse_notifications>(call, std::move(body));
}

struct BucketSubresource {
  std::string_view name;
  Action reading;
  Document (*get)(const Call& call);  // null: the ACL
  Action writing = Action::administer;
  EditTask (*put)(Call& call, std::string body) = nullptr;
  S3Result<void> (*remove)(BucketConfig& config) = nullptr;
  int put_status = 200;
  void (*describe)(Call& call, const BucketConfig& config) = nullptr;  // headers, of GET and PUT
  Answer (*change)(Call& call) = nullptr;                              // in place of `put` and `remove`
};

constexpr BucketSubresource kBucketSubresources[] = {
    {"acl", Action::get_bucket_acl, nullptr, Action::put_bucket_acl, &set_bucket_acl},
    {"cors", Action::get_bucket_cors,
     [](const Call& call) {
       return if_set(!call.config().cors.empty(), render_cors(call.config().cors), Code::NoSuchCORSConfiguration);
     },
     Action::put_bucket_cors, &set_member<&BucketConfig::cors, &parse_cors>, &clear_member<&BucketConfig::cors>},
    {"encryption", Action::get_encryption_configuration,
     [](const Call& call) {
       const EncryptionRule rule{call.config().encryption, call.config().encryption_switches};
       return if_set(rule.choice.mode != object::EncryptionMode::none || rule.switches.blocks_customer_keys.has_value(),
                     render_default_encryption(rule), Code::ServerSideEncryptionConfigurationNotFoundError);
     },
     Action::put_encryption_configuration, &set_encryption, &clear_encryption},
    {"lifecycle", Action::get_lifecycle_configuration,
     [](const Call& call) {
       return if_set(!call.config().lifecycle.empty(), render_lifecycle(call.config().lifecycle),
                     Code::NoSuchLifecycleConfiguration);
     },
     Action::put_lifecycle_configuration, &set_lifecycle, &clear_member<&BucketConfig::lifecycle>, 200,
     &describe_lifecycle},
    {"notification", Action::get_bucket_notification,
     [](const Call& call) { return Document(render_notifications(call.config().notifications)); },
     Action::put_bucket_notification, &set_notifications},
    {"object-lock", Action::get_bucket_object_lock_configuration,
     [](const Call& call) {
       return if_set(call.config().object_lock, render_lock_configuration(call.config().default_retention),
                     Code::ObjectLockConfigurationNotFoundError);
     },
     Action::put_bucket_object_lock_configuration, &set_object_lock},
    {"ownershipControls", Action::get_bucket_ownership_controls,
     [](const Call& call) {
       return if_set(call.config().ownership != access::Ownership::unset, render_ownership(call.config().ownership),
                     Code::OwnershipControlsNotFoundError);
     },
     Action::put_bucket_ownership_controls, &set_ownership, &clear_member<&BucketConfig::ownership>},
    {"policy", Action::get_bucket_policy,
     [](const Call& call) {
       return if_set(!call.config().policy.empty(), call.config().policy, Code::NoSuchBucketPolicy);
     },
     Action::put_bucket_policy, &set_policy, &clear_member<&BucketConfig::policy>, 204},
    {"policyStatus", Action::get_bucket_policy_status,
     [](const Call& call) {
       const access::BucketRules& rules = call.bucket_state->rules;
       const bool is_public = (rules.policy && rules.policy->is_public()) || access::is_public(rules.acl) ||
                              rules.container_read.is_public() || rules.container_write.is_public();
       return with_element("PolicyStatus", "IsPublic", is_public ? "true" : "false");
     }},
    {"publicAccessBlock", Action::get_bucket_public_access_block,
     [](const Call& call) {
       return if_set(call.config().public_access_block.has_value(),
                     render_public_access_block(call.bucket_state->rules.block),
                     Code::NoSuchPublicAccessBlockConfiguration);
     },
     Action::put_bucket_public_access_block,
     &set_member<&BucketConfig::public_access_block, &parse_public_access_block>,
     &clear_member<&BucketConfig::public_access_block>},
    {.name = "replication",
     .reading = Action::get_replication_configuration,
     .get =
         [](const Call& call) {
           return if_set(!call.config().replication.rules.empty(), render_replication(call.config().replication),
                         Code::ReplicationConfigurationNotFoundError);
         },
     .writing = Action::put_replication_configuration,
     .change = &change_replication},
    {"tagging", Action::get_bucket_tagging,
     [](const Call& call) {
       return if_set(!call.config().tags.empty(), render_tagging(call.config().tags), Code::NoSuchTagSet);
     },
     Action::put_bucket_tagging, &set_member<&BucketConfig::tags, &parse_bucket_tagging>,
     &clear_member<&BucketConfig::tags>, 204},
    {"versioning", Action::get_bucket_versioning,
     [](const Call& call) { return Document(render_versioning(call.config().versioning)); },
     Action::put_bucket_versioning, &set_member<&BucketConfig::versioning, &parse_versioning>},
    // These can't be changed, and read as those of a bucket that has never set them.
    {"location", Action::get_bucket_location,
     [](const Call& call) { return Document(render_location(call.environment.settings.region)); }},
    {"accelerate", Action::get_accelerate_configuration,
     [](const Call&) { return Document(XmlWriter("AccelerateConfiguration").finish()); }},
    {"logging", Action::get_bucket_logging,
     [](const Call&) { return Document(XmlWriter("BucketLoggingStatus").finish()); }},
    {"requestPayment", Action::get_bucket_request_payment,
     [](const Call&) { return with_element("RequestPaymentConfiguration", "Payer", "BucketOwner"); }},
    {"website", Action::get_bucket_website, [](const Call&) { return Document(Code::NoSuchWebsiteConfiguration); }},
};

Answer change_config(Call& call, ConfigEdit edit) {
  S3Result<void> edited;
  const auto apply = [&](object::BucketInfo& /*info*/, BucketConfig& config) {
    edited = edit(config);
    return edited ? Result<void>() : Errc::cancelled;
  };
  const auto updated = co_await call.store().update_bucket(call.bucket, apply, call.context());
  if (updated) call.bucket_state = *updated;
  if (updated || !edited) co_return edited;
  if (updated.code() == Errc::condition_failed) co_return S3Error(Code::InvalidBucketState, updated.error().message());
  if (updated.code() == Errc::too_large) co_return S3Error(Code::MaxMessageLengthExceeded, updated.error().message());
  co_return to_s3_error(updated.error());
}

}  // namespace

bool has_bucket_subresource(std::string_view method, std::string_view name) {
  const auto* const row = std::ranges::find(kBucketSubresources, name, &BucketSubresource::name);
  if (row == std::end(kBucketSubresources)) return false;
  if (method == "PUT") return row->put != nullptr || row->change != nullptr;
  return method == "GET" || (method == "DELETE" && (row->remove != nullptr || row->change != nullptr));
}

Answer bucket_subresource(Call& call) {
  const auto* const row = std::ranges::find_if(
      kBucketSubresources, [&](const BucketSubresource& each) { return has_parameter(call.query, each.name); });
  ASSERT(row != std::end(kBucketSubresources));
  if (call.request.method() == http::Method::get) {
    CO_TRY(authorize(call, row->reading));
    if (row->get == nullptr) co_return co_await send_acl(call, call.bucket_state->info.user, call.config().acl);
    CO_TRY(std::string document, row->get(call));
    if (row->describe != nullptr) row->describe(call, call.config());
    call.response.set_header("Content-Type", row->name == "policy" ? "application/json" : "application/xml");
    (void)co_await call.response.send(std::move(document));
    co_return S3Result<void>();
  }
  const bool deletes = call.request.method() == http::Method::del;
  ASSERT(row->change != nullptr || (deletes ? row->remove != nullptr : row->put != nullptr));
  CO_TRY(authorize(call, deletes && row->name == "policy" ? Action::delete_bucket_policy : row->writing));
  CO_TRY(check_unsupported_headers(call.headers(), {.acl = row->name == "acl"}));
  ConfigEdit edit = row->remove;
  if (!deletes && row->put != nullptr) {
    CO_TRY(std::string body, co_await read_document(call, kMaxDocumentBytes, {.etag = false}));
    CO_TRY(edit, co_await row->put(call, std::move(body)));
  }
  CO_TRY(co_await (row->change != nullptr ? row->change(call) : change_config(call, std::move(edit))));
  if (!deletes && row->describe != nullptr) row->describe(call, call.config());
  audit_bucket_change(call, fmt::format("{} ?{} of", deletes ? "deleted" : "set", row->name));
  co_return co_await send_nothing(call, deletes ? 204 : row->put_status);
}

}  // namespace cairn::s3
