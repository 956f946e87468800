#include "gateway/s3/config/acl_request.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <utility>

#include "gateway/s3/owners.h"
#include "gateway/s3/xml_request.h"
#include "gateway/s3/xml_writer.h"

namespace cairn::s3 {
namespace {

using access::Acl;
using access::Grant;
using access::Permission;
using Grantee = Grant::Grantee;
using Grants = std::vector<RequestedGrant>;

constexpr std::string_view kAllUsers = "http://acs.amazonaws.com/groups/global/AllUsers";
constexpr std::string_view kAuthenticatedUsers = "http://acs.amazonaws.com/groups/global/AuthenticatedUsers";

struct PermissionName {
  Permission permission;
  std::string_view name;
  std::string_view header;
};
// In the order of the enumeration.
constexpr PermissionName kPermissions[] = {{Permission::read, "READ", "x-amz-grant-read"},
                                           {Permission::write, "WRITE", "x-amz-grant-write"},
                                           {Permission::read_acp, "READ_ACP", "x-amz-grant-read-acp"},
                                           {Permission::write_acp, "WRITE_ACP", "x-amz-grant-write-acp"},
                                           {Permission::full_control, "FULL_CONTROL", "x-amz-grant-full-control"}};

Grant full_control_of(std::string user) { return {Grantee::user, std::move(user), Permission::full_control}; }

// `kind`: "id", "emailaddress" or "uri".
S3Result<RequestedGrant> requested_grant(std::string_view kind, std::string_view who, Permission permission) {
  if (kind == "id" || kind == "emailaddress")
    return RequestedGrant{{Grantee::user, std::string(who), permission}, kind != "id"};
  if (kind == "uri" && who == kAllUsers) return RequestedGrant{{Grantee::all_users, "", permission}};
  if (kind == "uri" && who == kAuthenticatedUsers)
    return RequestedGrant{{Grantee::authenticated_users, "", permission}};
  return S3Error(Code::InvalidArgument,
                 "A grantee is a user's id or emailAddress, or the uri of AllUsers or AuthenticatedUsers.");
}

S3Result<Grants> grants_of_headers(const http::Headers& headers) {
  Grants grants;
  for (const auto& [name, value] : headers) {
    if (!name.starts_with("x-amz-grant-") || value.empty()) continue;
    const auto* const known = std::ranges::find(kPermissions, name, &PermissionName::header);
    if (known == std::end(kPermissions))
      return S3Error(Code::InvalidArgument, fmt::format("The header {} names no permission.", name));
    for (const auto item : std::views::split(value, ',')) {
      const std::string_view entry(item);
      const std::string_view who = http::unquote(http::trim(entry.substr(entry.find('=') + 1)));
      TRY(grants.emplace_back(),
          requested_grant(http::to_lower(http::trim(entry.substr(0, entry.find('=')))), who, known->permission));
    }
  }
  return grants;
}

S3Result<Acl> canned_acl(std::string_view name, const std::string& owner, const std::string& bucket_owner) {
  Acl acl;
  if (name == "public-read" || name == "public-read-write") acl.push_back({Grantee::all_users, "", Permission::read});
  if (name == "public-read-write") acl.push_back({Grantee::all_users, "", Permission::write});
  if (name == "authenticated-read") acl.push_back({Grantee::authenticated_users, "", Permission::read});
  const bool for_bucket_owner = name == "bucket-owner-read" || name == "bucket-owner-full-control";
  if (acl.empty() && !for_bucket_owner && name != "private") {
    return S3Error(Code::InvalidArgument, fmt::format("The canned ACL '{}' is not supported.", name));
  }
  acl.push_back(full_control_of(owner));
  if (for_bucket_owner && owner != bucket_owner) {
    acl.push_back(
        {Grantee::user, bucket_owner, name == "bucket-owner-read" ? Permission::read : Permission::full_control});
  }
  return acl;
}

Task<S3Result<std::string>> user_by_email(Call& call, std::string email) {
  CO_TRY(const auto users, co_await call.store().directory().users_mentioning(email, call.context()));
  const auto has_it = [&](const object::User& user) {
    return !email.empty() && http::equals_ignoring_case(user.email, email);
  };
  if (std::ranges::count_if(users, has_it) != 1) co_return Code::UnresolvableGrantByEmailAddress;
  co_return std::ranges::find_if(users, has_it)->name;
}

Task<S3Result<Acl>> resolve_grants(Call& call, Grants grants) {
  if (grants.size() > access::kMaxGrants) co_return S3Error(Code::MalformedACLError, "An ACL has at most 100 grants.");
  Acl acl;
  for (auto& [grant, by_email] : grants) {
    if (by_email) {
      CO_TRY(grant.user, co_await user_by_email(call, grant.user));
    }
    if (!grant.is_public() && grant.user != access::kAdministrator) {
      const auto user = co_await call.store().directory().find_user(grant.user, call.context());
      if (user.code() == Errc::not_found)
        co_return S3Error(Code::InvalidArgument, "There is no user '" + grant.user + "'.");
      if (!user) co_return to_s3_error(user.error());
      grant.incarnation = (*user)->incarnation;
    }
    acl.push_back(std::move(grant));
  }
  co_return acl;
}

// The grant of a canned ACL to the bucket's owner outlasts its ownership. That to an object's owner needs no
// incarnation: it adds nothing to the ownership, and the name may have passed to another user.
Task<S3Result<void>> bind_bucket_owner(Call& call, Acl& acl, std::string bucket_owner) {
  const auto grant = std::ranges::find(acl, bucket_owner, &Grant::user);
  if (grant == acl.end() || bucket_owner == access::kAdministrator) co_return S3Result<void>();
  const auto user = co_await call.store().directory().find_user(bucket_owner, call.context());
  if (!user && user.code() != Errc::not_found) co_return to_s3_error(user.error());
  if (user) grant->incarnation = (*user)->incarnation;
  co_return S3Result<void>();
}

std::optional<Acl> unless_private(Acl acl, const std::string& owner) {
  return acl == Acl{full_control_of(owner)} ? std::nullopt : std::optional(std::move(acl));
}

S3Result<RequestedGrant> read_grant(const XmlElement& element) {
  TRY(element.allow({"Grantee", "Permission"}));
  const XmlElement* const grantee = element.find("Grantee");
  const auto* const known =
      std::ranges::find(kPermissions, element.word("Permission").value_or(""), &PermissionName::name);
  if (grantee == nullptr || known == std::end(kPermissions)) return Code::MalformedACLError;
  TRY(grantee->allow({"ID", "DisplayName", "EmailAddress", "URI"}));
  for (const std::string_view kind : {"ID", "URI", "EmailAddress"}) {
    if (const auto who = grantee->word(kind)) return requested_grant(http::to_lower(kind), *who, known->permission);
  }
  return Code::MalformedACLError;
}

}  // namespace

S3Result<Grants> parse_acl(std::string_view body, std::string_view owner) {
  TRY(const XmlElement root, parse_xml(body, "AccessControlPolicy"));
  TRY(root.allow({"Owner", "AccessControlList"}));
  if (const XmlElement* const named = root.find("Owner");
      named != nullptr && named->word("ID").value_or(std::string(owner)) != owner) {
    return S3Error(Code::AccessDenied, "An ACL can't change the owner.");
  }
  const XmlElement* const list = root.find("AccessControlList");
  if (list == nullptr) return Code::MalformedACLError;
  TRY(list->allow({}, {"Grant"}));
  Grants grants;
  for (const XmlElement& element : list->children) {
    TRY(grants.emplace_back(), read_grant(element));
  }
  return grants;
}

Task<S3Result<std::optional<Acl>>> acl_of_headers(Call& call, std::string owner, std::string bucket_owner) {
  CO_TRY(Grants grants, grants_of_headers(call.headers()));
  const std::string_view canned = call.headers().value("x-amz-acl");
  if (canned.empty() && grants.empty()) co_return std::optional<Acl>();
  if (!canned.empty() && !grants.empty())
    co_return S3Error(Code::InvalidRequest, "Give either x-amz-acl or x-amz-grant headers.");
  CO_TRY(Acl acl,
         canned.empty() ? co_await resolve_grants(call, std::move(grants)) : canned_acl(canned, owner, bucket_owner));
  if (!canned.empty() && canned != "private") CO_TRY(co_await bind_bucket_owner(call, acl, bucket_owner));
  co_return unless_private(std::move(acl), owner);
}

Task<S3Result<std::optional<Acl>>> acl_of_request(Call& call, std::string body, std::string owner) {
  const bool in_headers = std::ranges::any_of(call.headers(), [](const auto& field) {
    return field.name == "x-amz-acl" || field.name.starts_with("x-amz-grant-");
  });
  if (in_headers != body.empty())
    co_return S3Error(in_headers ? Code::UnexpectedContent : Code::MissingSecurityHeader,
                      "Give the ACL either in headers or in the body.");
  if (in_headers) co_return co_await acl_of_headers(call, std::move(owner), call.bucket_state->info.user);
  CO_TRY(Grants grants, parse_acl(body, owner));
  CO_TRY(Acl acl, co_await resolve_grants(call, std::move(grants)));
  co_return unless_private(std::move(acl), owner);
}

S3Result<void> check_new_acl(const object::BucketConfig& config, const Acl& acl, std::string_view bucket_owner) {
  if (config.ownership == access::Ownership::bucket_owner_enforced &&
      acl != Acl{full_control_of(std::string(bucket_owner))}) {
    return Code::AccessControlListNotSupported;
  }
  if (config.public_access_block && config.public_access_block->block_public_acls && access::is_public(acl)) {
    return S3Error(Code::AccessDenied, "The bucket's public access block forbids public ACLs.");
  }
  return {};
}

Answer send_acl(Call& call, std::string owner, std::optional<Acl> acl) {
  if (!acl || call.config().ownership == access::Ownership::bucket_owner_enforced) acl = Acl{full_control_of(owner)};
  std::set<std::string> users{owner};
  for (const Grant& grant : *acl) users.insert(grant.user);
  const DisplayNames names = co_await display_names(call, std::move(users));
  XmlWriter xml("AccessControlPolicy");
  write_owner(xml, "Owner", owner, names);
  xml.open("AccessControlList");
  for (const Grant& grant : *acl) {
    xml.open("Grant");
    xml.raw(fmt::format(R"(<Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="{}">)",
                        grant.is_public() ? "Group" : "CanonicalUser"));
    if (grant.is_public()) {
      xml.element("URI", grant.grantee == Grantee::all_users ? kAllUsers : kAuthenticatedUsers);
    } else {
      write_owner(xml, "", grant.user, names);
    }
    xml.raw("</Grantee>");
    xml.element("Permission", kPermissions[std::to_underlying(grant.permission)].name);
    xml.close();
  }
  co_return co_await send_xml(call, std::move(xml).finish());
}

}  // namespace cairn::s3
