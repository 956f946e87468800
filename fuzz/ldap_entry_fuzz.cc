// A directory's entry as lines: its DN, and then the names and values of attributes in turn. Also a directory's
// settings.
#include <cstddef>
#include <cstdint>
#include <sstream>
#include <string>

#include "base/assert.h"
#include "ldap/listing.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string text(reinterpret_cast<const char*>(data), size);
  (void)cairn::ldap::Settings::decode(text);
  ASSERT(cairn::ldap::escape_filter(text).find_first_of("()*") == std::string::npos);

  cairn::ldap::Entry entry;
  std::istringstream lines(text);
  std::getline(lines, entry.dn);
  for (std::string name, value; std::getline(lines, name) && std::getline(lines, value);)
    entry.attributes[name].push_back(value);
  (void)entry.next_member();
  for (const bool active_directory : {false, true}) {
    cairn::ldap::Listing listing({.active_directory = active_directory, .name_attribute = "cn"}, 0);
    (void)listing.add_user(entry);
    (void)listing.add_group(entry);
    for (const auto& item : listing.users()) ASSERT(listing.groups_of(item.second).size() <= 1);
  }
  return 0;
}
