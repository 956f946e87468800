// BodyOptions: declares options that become members of a request's body. An option that is not given sets nothing, and
// a bad value is a usage error.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "cli/backup/commands.h"

namespace cairn::cli {

class BodyOptions {
 public:
  enum class Type { text, list, pairs, count, seconds, rate, date };
  using Run = std::function<Printed(Session& session, nlohmann::json body)>;

  // Adds a subcommand that calls `run` with the body.
  BodyOptions(CLI::App& parent, Action& chosen, const char* name, const char* help, Run run);

  CLI::App& command() const { return *command_; }
  // `member` may be nested, as in "keep/last".
  CLI::Option* add(const char* option, const char* member, const char* type_name, const char* help,
                   Type type = Type::text) const;
  CLI::Option* flag(const char* option, const char* member, const char* help, bool value = true) const;

  // --volume, --fs, --label, --all and --group.
  void add_selection() const;
  // --access-key, --key-file, --region, --ca-file and --proxy.
  void add_connection() const;
  CLI::Option* add_remote() const;
  void add_as_of() const;
  void add_no_wait() const;

 private:
  struct Parsed {
    nlohmann::json body = nlohmann::json::object();
    std::string error;
  };

  CLI::App* command_;
  std::shared_ptr<Parsed> parsed_;
};

// Removes a member that is not for the node, and returns it as it was typed. Empty: it is missing.
std::string take_member(nlohmann::json& body, const char* member);
bool has_selection(const nlohmann::json& body);

}  // namespace cairn::cli
