#include "cli/users/options.h"

#include <fmt/format.h>

#include <vector>

#include "base/printable.h"
#include "base/units.h"
#include "base/utf8.h"
#include "cli/noun.h"
#include "cli/objects/object_settings.h"
#include "system/terminal.h"

namespace cairn::cli {

std::string joined_texts(const json& list) {
  std::string out;
  for (const json& item : list) {
    if (item.is_string()) out.append(out.empty() ? "" : ", ").append(item.get_ref<const std::string&>());
  }
  return out.empty() ? "none" : printable(out);
}

std::string trust_lines(const json& user) {
  std::string out;
  for (const json& trust : list_of(user, "trusts")) {
    out += labelled("trusts", fmt::format("{} from {}, with the audience {}", text_of(trust, "subject"),
                                          text_of(trust, "provider"), text_of(trust, "audience")));
  }
  return out;
}

CLI::Option* add_names_option(CLI::App& command, const char* option, json& body, const char* member, const char* help) {
  const auto store = [&body, member](const std::vector<std::string>& names) { body[member] = names; };
  return command.add_option_function<std::vector<std::string>>(option, store, help)
      ->allow_extra_args(option[0] != '-')
      ->delimiter(',')
      ->type_name("NAME");
}

std::expected<std::string, Failure> read_password(const char* prompt, bool is_new) {
  std::string password = system::read_secret(prompt);
  const auto refuse = [](const char* why) { return std::unexpected(Failure{Exit::error, "invalid_argument", why}); };
  if (password.empty()) return refuse("the password is empty; it is read from the first line of standard input");
  if (is_new && system::is_terminal(stdin) && system::read_secret("The same again: ") != password)
    return refuse("the two passwords differ");
  if (!is_utf8(password)) return refuse("the password is not text in UTF-8");
  return password;
}

void KeyLimits::add_options(CLI::App& command) {
  add_text_option(command, "--policy", policy_file,
                  "the key has only those of the user's rights that this policy allows; - reads standard input")
      ->type_name("FILE");
  add_text_option(command, "--valid", valid, "the key expires after this time, such as 90d; default: never")
      ->type_name("TIME");
}

std::expected<void, Failure> KeyLimits::add_members(json& body) const {
  if (policy_file) {
    TRY(body["policy"], read_policy_file(*policy_file));
  }
  return add_validity(body, valid);
}

std::expected<void, Failure> add_validity(json& body, const std::optional<std::string>& valid) {
  if (!valid) return {};
  // Elsewhere a bare number means seconds, which nobody means here.
  if (valid->find_first_not_of("0123456789. ") == std::string::npos)
    return wrong_usage("--valid: add a unit, as in 12h or 90d");
  TRY(const Duration time, option_value("--valid", parse_duration(*valid)));
  body["valid_seconds"] = time.ms() / 1000;
  return {};
}

}  // namespace cairn::cli
