// TokenStore: the named tokens of the admin API, under "T/token/" name in the system group.
//
// A token's text is "cairn_" NAME "_" SECRET. Only its SHA-256 is stored: with 256 random bits, a slow hash would add
// nothing.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "admin/auth/principal.h"
#include "base/rng.h"
#include "client/client.h"
#include "identity/token_record.h"

namespace cairn::admin {

using identity::hash_of_token;
using identity::TokenRecord;

std::string seal_token_record(const TokenRecord& record);
// Errors: corrupt, unsupported.
Result<TokenRecord> unseal_token_record(std::string_view sealed);

Result<void> check_token_name(std::string_view name);
std::string new_token_text(std::string_view name, Rng& secrets);
// None: the text is not that of a named token.
std::optional<std::string_view> name_in_token(std::string_view text);

// Appends to `tokens` those of `all` that they have created, directly or not. Each comes after its creator.
void add_derived_tokens(std::vector<TokenRecord>& tokens, const std::vector<TokenRecord>& all);

// Nothing is cached: each call sees all changes that were acknowledged before it, on any node.
class TokenStore {
 public:
  static constexpr size_t kMaxTokens = 1000;

  TokenStore(client::Client& client, Time deadline) : client_(client), context_{.deadline = deadline} {}

  // Errors: not_found.
  Task<Result<TokenRecord>> find(std::string name);
  // By name, with those that have expired.
  Task<Result<std::vector<TokenRecord>>> list();
  // Errors: already_exists; condition_failed, at the limit.
  Task<Result<void>> add(TokenRecord record);
  // Errors: not_found.
  Task<Result<void>> remove(std::string name);
  // The last goes first, so that a repetition finds what is left through its creator.
  Task<Result<void>> remove_all(std::vector<TokenRecord> tokens);

 private:
  client::Client& client_;
  client::CallContext context_;
};

}  // namespace cairn::admin
