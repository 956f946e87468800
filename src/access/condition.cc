#include "access/condition.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "base/decimal.h"
#include "base/iso8601.h"
#include "reactor/address.h"

namespace cairn::access {

struct Condition::Operator {
  std::string_view name;
  Type type;
  bool negated = false;
  Pattern::Options pattern{.wildcards = false};
  // For numbers and dates: which results of comparing the request's value with the policy's count as a match.
  bool less = false;
  bool equal = true;
  bool greater = false;
};

namespace {

using Type = Condition::Type;
constexpr Pattern::Options kExact{.wildcards = false};
constexpr Pattern::Options kAnyCase{.wildcards = false, .ignore_case = true};
constexpr Pattern::Options kLike{.wildcards = true};

constexpr Condition::Operator kOperators[] = {
    {"StringEquals", Type::text},
    {"StringNotEquals", Type::text, true},
    {"StringEqualsIgnoreCase", Type::text, false, kAnyCase},
    {"StringNotEqualsIgnoreCase", Type::text, true, kAnyCase},
    {"StringLike", Type::text, false, kLike},
    {"StringNotLike", Type::text, true, kLike},
    {"ArnEquals", Type::text, false, kLike},
    {"ArnNotEquals", Type::text, true, kLike},
    {"ArnLike", Type::text, false, kLike},
    {"ArnNotLike", Type::text, true, kLike},
    {"Bool", Type::text, false, kAnyCase},
    {"NumericEquals", Type::number},
    {"NumericNotEquals", Type::number, true},
    {"NumericLessThan", Type::number, false, kExact, true, false, false},
    {"NumericLessThanEquals", Type::number, false, kExact, true, true, false},
    {"NumericGreaterThan", Type::number, false, kExact, false, false, true},
    {"NumericGreaterThanEquals", Type::number, false, kExact, false, true, true},
    {"DateEquals", Type::date},
    {"DateNotEquals", Type::date, true},
    {"DateLessThan", Type::date, false, kExact, true, false, false},
    {"DateLessThanEquals", Type::date, false, kExact, true, true, false},
    {"DateGreaterThan", Type::date, false, kExact, false, false, true},
    {"DateGreaterThanEquals", Type::date, false, kExact, false, true, true},
    {"IpAddress", Type::address},
    {"NotIpAddress", Type::address, true},
    {"Null", Type::null},
};

// One that ends with "/" is followed by a tag's name.
constexpr std::string_view kConditionKeys[] = {"aws:currenttime",
                                               "aws:epochtime",
                                               "aws:principalarn",
                                               "aws:principaltype",
                                               "aws:referer",
                                               "aws:securetransport",
                                               "aws:sourceip",
                                               "aws:useragent",
                                               "aws:userid",
                                               "aws:username",
                                               "s3:authtype",
                                               "s3:delimiter",
                                               "s3:existingobjecttag/",
                                               "s3:if-match",
                                               "s3:if-none-match",
                                               "s3:max-keys",
                                               "s3:object-lock-legal-hold",
                                               "s3:object-lock-mode",
                                               "s3:object-lock-remaining-retention-days",
                                               "s3:object-lock-retain-until-date",
                                               "s3:prefix",
                                               "s3:requestobjecttag/",
                                               "s3:requestobjecttagkeys",
                                               "s3:signatureversion",
                                               "s3:versionid",
                                               "s3:x-amz-acl",
                                               "s3:x-amz-content-sha256",
                                               "s3:x-amz-copy-source",
                                               "s3:x-amz-grant-full-control",
                                               "s3:x-amz-grant-read",
                                               "s3:x-amz-grant-read-acp",
                                               "s3:x-amz-grant-write",
                                               "s3:x-amz-grant-write-acp",
                                               "s3:x-amz-metadata-directive",
                                               "s3:x-amz-object-ownership",
                                               "s3:x-amz-server-side-encryption",
                                               "s3:x-amz-server-side-encryption-aws-kms-key-id",
                                               "s3:x-amz-server-side-encryption-customer-algorithm",
                                               "s3:x-amz-storage-class",
                                               "s3:x-amz-website-redirect-location"};

bool take_prefix(std::string_view& text, std::string_view prefix) {
  if (!text.starts_with(prefix)) return false;
  text.remove_prefix(prefix.size());
  return true;
}

std::optional<int64_t> number_of(Type type, std::string_view text) {
  if (const auto number = parse_decimal<int64_t>(text); number || type == Type::number) return number;
  return parse_iso8601(text).transform([](int64_t ns) { return ns / 1'000'000'000; });
}

// As AWS has it, a network wider than /8, or /32 in IPv6, is the public.
bool is_narrow(std::string_view value) {
  const size_t slash = value.rfind('/');
  if (value.contains('*') || value.contains('?') || value.contains("${")) return false;
  if (slash == std::string_view::npos) return true;
  // A network that begins with zeros holds the IPv4 addresses, in its last 32 bits.
  const bool holds_ipv4 = value.starts_with("::") || value.starts_with('0');
  const uint64_t shortest = !value.contains(':') ? 8 : holds_ipv4 ? 104 : 32;
  return parse_decimal(value.substr(slash + 1)).value_or(128) >= shortest;
}

}  // namespace

Result<Condition> Condition::parse(std::string_view operator_name, std::string_view key,
                                   const std::vector<std::string>& values) {
  Condition out;
  std::string_view name = operator_name;
  if (take_prefix(name, "ForAnyValue:")) {
    out.quantifier_ = Quantifier::any;
  } else if (take_prefix(name, "ForAllValues:")) {
    out.quantifier_ = Quantifier::all;
  }
  out.if_exists_ = name.ends_with("IfExists");
  if (out.if_exists_) name.remove_suffix(8);
  out.operator_ = std::ranges::find(kOperators, name, &Operator::name);
  if (out.operator_ == std::end(kOperators)) {
    return Error(Errc::invalid_argument, fmt::format("the condition operator '{}' is not supported", operator_name));
  }
  const size_t slash = key.find('/');
  const size_t stem = slash == std::string_view::npos ? key.size() : slash + 1;
  out.key_ = ascii_lower(key.substr(0, stem));
  if (std::ranges::count(kConditionKeys, out.key_) == 0) {
    return Error(Errc::invalid_argument, fmt::format("the condition key '{}' is not supported", key));
  }
  out.key_ += key.substr(stem);
  for (const std::string& value : values) TRY(out.add_value(value));
  const bool names_caller = out.key_ == "aws:sourceip" || out.key_ == "aws:principalarn" ||
                            out.key_ == "aws:username" || out.key_ == "aws:userid";
  out.confines_ = names_caller && !out.operator_->negated && out.operator_->type != Type::null && !out.if_exists_ &&
                  out.quantifier_ != Quantifier::all && std::ranges::all_of(values, is_narrow);
  return out;
}

Result<void> Condition::add_value(const std::string& value) {
  const Error unfit(Errc::invalid_argument, fmt::format("'{}' is not a valid value for {}", value, operator_->name));
  const std::string word = ascii_lower(value);
  if ((operator_->type == Type::null || operator_->name == "Bool") && word != "true" && word != "false") return unfit;
  if (operator_->type == Type::text) {
    TRY(patterns_.emplace_back(), Pattern::parse(value, operator_->pattern));
  } else if (operator_->type == Type::address) {
    TRY(networks_.emplace_back(), Network::parse(value));
  } else if (operator_->type == Type::null) {
    numbers_.push_back(word == "true" ? 1 : 0);
  } else if (const auto number = number_of(operator_->type, value)) {
    numbers_.push_back(*number);
  } else {
    return unfit;
  }
  return {};
}

bool Condition::matches(const std::string& value, std::string_view user) const {
  if (operator_->type == Type::text) {
    return std::ranges::any_of(patterns_, [&](const Pattern& pattern) { return pattern.matches(value, user); });
  }
  if (operator_->type == Type::address) {
    const Result<Address> address = Address::parse(value, 0);
    return address &&
           std::ranges::any_of(networks_, [&](const Network& network) { return network.contains(*address); });
  }
  const std::optional<int64_t> number = number_of(operator_->type, value);
  return number && std::ranges::any_of(numbers_, [&](int64_t limit) {
           return *number < limit ? operator_->less : *number == limit ? operator_->equal : operator_->greater;
         });
}

bool Condition::holds(const Facts& facts, std::string_view user) const {
  const std::vector<std::string> values = facts.values(key_);
  if (operator_->type == Type::null) return std::ranges::count(numbers_, values.empty() ? 1 : 0) > 0;
  if (values.empty() && if_exists_) return true;
  const auto fits = [&](const std::string& value) { return matches(value, user) != operator_->negated; };
  // Without a quantifier, a negated operator says that no value matches, which is true of a missing key.
  const bool all = quantifier_ == Quantifier::all || (quantifier_ == Quantifier::none && operator_->negated);
  return all ? std::ranges::all_of(values, fits) : std::ranges::any_of(values, fits);
}

}  // namespace cairn::access
