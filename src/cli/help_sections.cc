#include "cli/help_sections.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/assert.h"

namespace cairn::cli {
namespace {

class SectionFormatter final : public CLI::Formatter {
 public:
  std::string make_subcommands(const CLI::App* app, CLI::AppFormatMode /*mode*/) const override {
    const std::vector<std::pair<std::string, std::vector<const char*>>> sections = {
        {"Storage", {"bucket", "volume", "target", "fs", "share", "webhook", "migrate"}},
        {"Access",
         {"user", "key", "group", "policy", "token", "client-key", "ldap", "domain", "oidc", "login", "self", "kms"}},
        {"Protection", {"snapshot", "schedule", "backup", "remote", "replication"}},
        {"Cluster", {"cluster", "node", "device", "pool", "gateway", "address", "clock", "checkpoint"}},
        {"Diagnosis", {"status", "health", "console", "load", "check", "audit", "config", "support-bundle"}},
        {"Shell", {"completion"}}};
    std::string out;
    size_t listed = 0;
    for (const auto& [title, names] : sections) {
      out += "\n" + title + ":\n";
      for (const char* name : names) out += make_subcommand(app->get_subcommand(name));
      listed += names.size();
    }
    ASSERT(listed == app->get_subcommands({}).size());
    return out;
  }
};

}  // namespace

void list_commands_in_sections(CLI::App& app) { app.formatter(std::make_shared<SectionFormatter>()); }

}  // namespace cairn::cli
