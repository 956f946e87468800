// Federation: decides which user a provider's token stands for. Each reactor has one.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/time.h"
#include "object/directory.h"
#include "object/http_caller.h"
#include "reactor/loop.h"

namespace cairn::oidc {

class Issuer;
struct Token;

struct Admission {
  object::UserPtr user{};
  identity::ProviderPtr provider{};
  identity::Id trust = 0;  // 0: the user is the token's own person
  std::string audience{};
};

class Federation {
 public:
  struct Source {
    identity::ProviderPtr provider;
    std::shared_ptr<Issuer> issuer;
  };

  // All outlive it.
  Federation(Loop& loop, const WallClock& wall_clock, object::ObjectStore& store, object::HttpCaller& caller)
      : loop_(loop), wall_clock_(wall_clock), store_(store), caller_(caller) {}

  // The providers that are enabled, by name.
  Task<Result<std::vector<Source>>> sources(object::CallContext context);
  // Errors: corrupt.
  Result<Source> source_of(const identity::ProviderPtr& provider);

  // Errors of all three: unauthenticated, permission_denied, unavailable, and those of the metadata store.
  //
  // The user of the person whose ID token this is.
  Task<Result<Admission>> admit_person(const Token& token, object::CallContext context);
  // The same for a token that the source's issuer has verified.
  Task<Result<Admission>> admit_verified(Source source, const Token& token, object::CallContext context);
  // The user `role`, if it trusts the token.
  Task<Result<Admission>> admit_to_role(const Token& token, std::string role, object::CallContext context);

 private:
  Task<Result<identity::CatalogPtr>> read_catalog(object::CallContext context);
  Task<Result<bool>> has_linked_groups(identity::ProviderPtr provider, std::string subject,
                                       object::CallContext context);
  // Several Kubernetes clusters can have one issuer's name, and several clients one issuer. Never empty.
  Task<Result<std::vector<Source>>> signers_of(const Token& token, object::CallContext context);

  Loop& loop_;
  const WallClock& wall_clock_;
  object::ObjectStore& store_;
  object::HttpCaller& caller_;
  std::map<identity::Id, Source> known_;
};

}  // namespace cairn::oidc
