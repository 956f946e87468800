// Which export of a file system applies to a client.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "file/types.h"
#include "reactor/address.h"

namespace cairn::file {

// One spelling for each network: "10.1.0.0/16", "192.0.2.7/32", "fd00::/8". Errors: invalid_argument.
Result<std::string> canonical_network(std::string_view text);

// That of the smallest network which has the address. Null: none has.
const Export* find_export(const std::vector<Export>& exports, const Address& client);
// The export that would apply to all of a canonical network if that had none of its own. Null: none.
const Export* find_enclosing_export(const std::vector<Export>& exports, std::string_view network);
bool is_loopback_network(std::string_view network);
// Whether `rule` allows anything that `other` does not.
bool allows_more(const Export& rule, const Export& other);

}  // namespace cairn::file
