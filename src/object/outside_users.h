// Users that an identity provider vouches for. They are named NAME@PROVIDER at their first login and keep that name,
// but are recognized by their outside id alone.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/rng.h"
#include "identity/catalog.h"
#include "object/directory.h"

namespace cairn::object {

// What a provider says about someone.
struct OutsidePerson {
  std::string subject{};  // never changes, and is never reused
  std::string name{};     // any text
  std::string display_name{};
  std::vector<std::string> groups{};  // their subjects
  bool disabled = false;
  int64_t as_of_unix_ns = 0;  // An older statement never replaces a newer one.
  // A stored time after this one comes from a clock that was ahead, and is replaced.
  int64_t latest_plausible_unix_ns = INT64_MAX;
};

// Whether `wanted` is a valid name as it is, with '_' for a space.
bool is_plain_outside_name(std::string_view provider, std::string_view wanted);
// NAME@PROVIDER. Any other name gets '=' and its digest, so that it never becomes the name of another.
std::string encode_outside_name(std::string_view provider, std::string_view wanted, std::string_view mark = "");
// A valid name for a user or group. `is_taken`: the first choice belongs to another.
std::string outside_name(const identity::Provider& provider, std::string_view subject, std::string_view wanted,
                         bool is_taken);

// Returns whether the user has changed. Its memberships in groups that aren't the provider's stay.
bool apply_person(User& user, const identity::Provider& provider, const identity::Catalog& catalog,
                  const OutsidePerson& person, Rng& rng);

// Creates or updates the person's user. Errors: permission_denied, if that isn't active afterwards.
Task<Result<UserPtr>> admit_outside_user(Directory& directory, identity::ProviderPtr provider, OutsidePerson person,
                                         Rng& rng, CallContext context);

}  // namespace cairn::object
