#include "admin/auth/token_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "admin/requests/input.h"
#include "admin/secrets.h"
#include "client/pagers.h"
#include "control/cluster_map.h"
#include "file/codec.h"
#include "kv/prefix_store.h"

namespace cairn::admin {
namespace {

constexpr std::string_view kTokenTextPrefix = "cairn_";
constexpr size_t kMaxTokenNameBytes = 64;

std::string token_key(std::string_view name) { return std::string(identity::kTokenKeyPrefix).append(name); }

Error no_token(std::string_view name) {
  return {Errc::not_found, fmt::format("there is no token '{}'; 'cairn token list' shows all", name)};
}

}  // namespace

std::string seal_token_record(const TokenRecord& record) { return identity::seal_token(file::encode(record)); }

Result<TokenRecord> unseal_token_record(std::string_view sealed) {
  TRY(const std::string_view bytes, identity::unseal_token(sealed));
  TokenRecord record;
  if (!file::decode(bytes, record)) return identity::malformed_token();
  return record;
}

Result<void> check_token_name(std::string_view name) {
  if (!name.empty() && name.size() <= kMaxTokenNameBytes && is_alphanumeric_or(name.substr(0, 1), "") &&
      is_alphanumeric_or(name, "-._")) {
    return {};
  }
  return Error(
      Errc::invalid_argument,
      fmt::format("a token's name must have 1 to {} letters, digits, '-', '.' and '_', and begin with a letter "
                  "or a digit",
                  kMaxTokenNameBytes));
}

std::string new_token_text(std::string_view name, Rng& secrets) {
  return fmt::format("{}{}_{}", kTokenTextPrefix, name, random_token(secrets));
}

std::optional<std::string_view> name_in_token(std::string_view text) {
  if (!text.starts_with(kTokenTextPrefix)) return std::nullopt;
  text.remove_prefix(kTokenTextPrefix.size());
  const size_t end = text.rfind('_');
  if (end == std::string_view::npos || !check_token_name(text.substr(0, end))) return std::nullopt;
  return text.substr(0, end);
}

Task<Result<TokenRecord>> TokenStore::find(std::string name) {
  if (!check_token_name(name)) co_return no_token(name);
  CO_TRY(const auto sealed, co_await client_.kv_get(client_.system_group(), token_key(name), context_));
  if (!sealed) co_return no_token(name);
  co_return unseal_token_record(*sealed);
}

Task<Result<std::vector<TokenRecord>>> TokenStore::list() {
  std::vector<TokenRecord> all;
  const kv::ScanOptions range{.begin = token_key(""), .end = kv::prefix_end(identity::kTokenKeyPrefix)};
  CO_TRY(const auto items, co_await client::scan_all(client_, client_.system_group(), range, context_));
  for (const kv::KeyValue& item : items) {
    CO_TRY(all.emplace_back(), unseal_token_record(item.value));
  }
  co_return all;
}

Task<Result<void>> TokenStore::add(TokenRecord record) {
  CO_TRY(const std::vector<TokenRecord> all, co_await list());
  if (all.size() >= kMaxTokens) {
    co_return Error(Errc::condition_failed,
                    fmt::format("there are {} tokens, which is the limit; remove those that have expired", all.size()));
  }
  const std::string key = token_key(record.principal.name);
  kv::Batch batch{.conditions = {{key, kv::Condition::Kind::absent}}, .mutations = {{key, seal_token_record(record)}}};
  // As internal, like a removal: a leaked token must be replaceable in a full pool.
  auto stored = co_await client_.kv_batch(client_.system_group(), std::move(batch), mem::Purpose::internal, context_);
  if (stored.code() != Errc::condition_failed) co_return stored;
  co_return Error(Errc::already_exists, fmt::format("token '{}' already exists", record.principal.name));
}

Task<Result<void>> TokenStore::remove(std::string name) {
  if (!check_token_name(name)) co_return no_token(name);
  const std::string key = token_key(name);
  kv::Batch batch{.conditions = {{key, kv::Condition::Kind::present}}, .mutations = {{key, std::nullopt}}};
  auto stored = co_await client_.kv_batch(client_.system_group(), std::move(batch), mem::Purpose::internal, context_);
  if (stored.code() != Errc::condition_failed) co_return stored;
  co_return no_token(name);
}

Task<Result<void>> TokenStore::remove_all(std::vector<TokenRecord> tokens) {
  for (; !tokens.empty(); tokens.pop_back()) {
    const Result<void> removed = co_await remove(tokens.back().principal.name);
    if (!removed && removed.code() != Errc::not_found) co_return removed;
  }
  co_return Result<void>();
}

void add_derived_tokens(std::vector<TokenRecord>& tokens, const std::vector<TokenRecord>& all) {
  for (size_t i = 0; i < tokens.size(); ++i) {
    for (const TokenRecord& token : all) {
      if (tokens[i].has_created(token)) tokens.push_back(token);
    }
  }
}

}  // namespace cairn::admin
