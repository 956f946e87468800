// An index from a name or an email address to the users whose records mention it.
//
// Invariant: while its state is "complete", it has every mention. It may have more, so readers check the user. Whoever
// stores a user without its entries erases the state in that batch, and the next search builds the index again.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "object/directory.h"

namespace cairn::object {

inline constexpr const char* kMentionsStateKey = "D/revision/mentions";

// The keys of this user's entries.
std::set<std::string> mention_keys(const User& user);
// See Directory::users_mentioning().
Task<Result<std::vector<User>>> search_mentions(Core& core, Directory& directory, std::string text,
                                                CallContext context);

}  // namespace cairn::object
