// The configurations that are a few switches: versioning, default encryption, ownership, public access block.
#include <utility>

#include "gateway/s3/config/documents.h"
#include "gateway/s3/encryption.h"
#include "gateway/s3/xml_request.h"
#include "gateway/s3/xml_writer.h"

namespace cairn::s3 {
namespace {

using access::Ownership;
using access::PublicAccessBlock;

constexpr std::pair<std::string_view, Ownership> kOwnerships[] = {
    {"ObjectWriter", Ownership::object_writer},
    {"BucketOwnerPreferred", Ownership::bucket_owner_preferred},
    {"BucketOwnerEnforced", Ownership::bucket_owner_enforced}};

constexpr std::pair<std::string_view, bool PublicAccessBlock::*> kBlocks[] = {
    {"BlockPublicAcls", &PublicAccessBlock::block_public_acls},
    {"IgnorePublicAcls", &PublicAccessBlock::ignore_public_acls},
    {"BlockPublicPolicy", &PublicAccessBlock::block_public_policy},
    {"RestrictPublicBuckets", &PublicAccessBlock::restrict_public_buckets}};

S3Result<XmlElement> only_rule(std::string_view body, std::string_view root_name) {
  TRY(XmlElement root, parse_xml(body, root_name));
  TRY(root.allow({"Rule"}));
  if (root.children.empty()) return malformed_xml("no <Rule>");
  return std::move(root.children.front());
}

S3Result<object::EncryptionChoice> read_default_choice(const XmlElement& apply) {
  TRY(apply.allow({"SSEAlgorithm", "KMSMasterKeyID"}));
  const auto algorithm = apply.word("SSEAlgorithm");
  const std::string id = apply.word("KMSMasterKeyID").value_or("");
  if (algorithm != "AES256" && algorithm != "aws:kms") return malformed_xml("<SSEAlgorithm> must be AES256 or aws:kms");
  if ((algorithm == "AES256") != key_name_of(id).empty())
    return S3Error(Code::InvalidArgument, "The algorithm aws:kms needs a KMSMasterKeyID, and AES256 takes none.");
  if (algorithm == "AES256") return object::EncryptionChoice{object::EncryptionMode::managed};
  return named_key_of(id);
}

}  // namespace

S3Result<std::optional<bool>> flag_of(const XmlElement& element, std::string_view child) {
  const auto text = element.word(child).transform(&http::to_lower);
  if (text && text != "true" && text != "false")
    return malformed_xml("<" + std::string(child) + "> must be true or false");
  return text ? std::optional(text == "true") : std::nullopt;
}

S3Result<object::Versioning> parse_versioning(std::string_view body) {
  TRY(const XmlElement root, parse_xml(body, "VersioningConfiguration"));
  TRY(root.allow({"Status", "MfaDelete"}));
  if (root.word("MfaDelete").value_or("Disabled") != "Disabled")
    return S3Error(Code::NotImplemented, "MFA delete is not implemented by this server.");
  if (root.word("Status") == "Enabled") return object::Versioning::enabled;
  if (root.word("Status") == "Suspended") return object::Versioning::suspended;
  return malformed_xml("<Status> must be Enabled or Suspended");
}

std::string render_versioning(object::Versioning versioning) {
  XmlWriter xml("VersioningConfiguration");
  if (versioning != object::Versioning::off)
    xml.element("Status", versioning == object::Versioning::enabled ? "Enabled" : "Suspended");
  return std::move(xml).finish();
}

S3Result<EncryptionRule> parse_default_encryption(std::string_view body) {
  TRY(const XmlElement element, only_rule(body, "ServerSideEncryptionConfiguration"));
  TRY(element.allow({"ApplyServerSideEncryptionByDefault", "BucketKeyEnabled", "BlockedEncryptionTypes"}));
  EncryptionRule rule;
  TRY(rule.switches.bucket_key, flag_of(element, "BucketKeyEnabled"));
  if (const XmlElement* const blocked = element.find("BlockedEncryptionTypes")) {
    TRY(blocked->allow({"EncryptionType"}));
    const std::string type = blocked->word("EncryptionType").value_or("NONE");
    if (type != "NONE" && type != "SSE-C") return malformed_xml("<EncryptionType> must be NONE or SSE-C");
    rule.switches.blocks_customer_keys = type == "SSE-C";
  }
  if (const XmlElement* const apply = element.find("ApplyServerSideEncryptionByDefault")) {
    TRY(rule.choice, read_default_choice(*apply));
  } else if (!rule.switches.blocks_customer_keys) {
    return malformed_xml("no <ApplyServerSideEncryptionByDefault>");
  }
  return rule;
}

std::string render_default_encryption(const EncryptionRule& rule) {
  const object::EncryptionChoice& choice = rule.choice;
  XmlWriter xml("ServerSideEncryptionConfiguration");
  xml.open("Rule");
  if (choice.mode != object::EncryptionMode::none) {
    xml.open("ApplyServerSideEncryptionByDefault");
    xml.element("SSEAlgorithm", choice.key.empty() ? "AES256" : "aws:kms");
    if (!choice.key.empty()) xml.element("KMSMasterKeyID", choice.key_arn.empty() ? choice.key : choice.key_arn);
    xml.close();
  }
  if (rule.switches.bucket_key) xml.element("BucketKeyEnabled", *rule.switches.bucket_key);
  if (rule.switches.blocks_customer_keys) {
    xml.open("BlockedEncryptionTypes");
    xml.element("EncryptionType", *rule.switches.blocks_customer_keys ? "SSE-C" : "NONE");
  }
  return std::move(xml).finish();
}

S3Result<Ownership> ownership_by_name(std::string_view name) {
  for (const auto& [known, ownership] : kOwnerships) {
    if (known == name) return ownership;
  }
  return S3Error(Code::InvalidArgument,
                 "The object ownership must be ObjectWriter, BucketOwnerPreferred or BucketOwnerEnforced.");
}

S3Result<Ownership> parse_ownership(std::string_view body) {
  TRY(const XmlElement rule, only_rule(body, "OwnershipControls"));
  TRY(rule.allow({"ObjectOwnership"}));
  return ownership_by_name(rule.word("ObjectOwnership").value_or(""));
}

std::string render_ownership(Ownership ownership) {
  XmlWriter xml("OwnershipControls");
  xml.open("Rule");
  for (const auto& [name, known] : kOwnerships) {
    if (known == ownership) xml.element("ObjectOwnership", name);
  }
  return std::move(xml).finish();
}

S3Result<PublicAccessBlock> parse_public_access_block(std::string_view body) {
  TRY(const XmlElement root, parse_xml(body, "PublicAccessBlockConfiguration"));
  TRY(root.allow({kBlocks[0].first, kBlocks[1].first, kBlocks[2].first, kBlocks[3].first}));
  PublicAccessBlock block;
  for (const auto& [name, member] : kBlocks) {
    TRY(const auto flag, flag_of(root, name));
    block.*member = flag.value_or(false);
  }
  return block;
}

std::string render_public_access_block(const PublicAccessBlock& block) {
  XmlWriter xml("PublicAccessBlockConfiguration");
  for (const auto& [name, member] : kBlocks) xml.element(name, block.*member);
  return std::move(xml).finish();
}

}  // namespace cairn::s3
