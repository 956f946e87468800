// The names that Samba sees. It ends a listing at the first name that is not UTF-8, and reports no error.
//
// So each byte that is not part of a character appears as the private character U+EF00 plus its value. The bytes of a
// real character from that range are escaped too, which keeps all names distinct.
#pragma once

#include <string>
#include <string_view>

#include "file/protocol.h"

namespace cairn::fuse {

std::string escape_name(std::string_view stored);
void unescape_names(file::Operation& operation);

}  // namespace cairn::fuse
