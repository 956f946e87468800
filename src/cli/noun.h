// Noun: the commands below one word, such as "group", for a collection of the admin API whose members have names.
#pragma once

#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "cli/commands.h"

namespace cairn::cli {

// Shows what the API has at `path`.
Action show_at(std::string path, Render render);
// "deleted WHAT NAME", and the response's warnings.
Render render_deleted(const char* what);

// Copies share the name and the body, which live as long as the command line's parser.
class Noun {
 public:
  Noun(CLI::App& parent, Action& chosen, const char* word, std::string collection, const char* name_help,
       const char* help, const char* footer = nullptr);

  CLI::App& app() const { return *state_->app; }
  std::string& name() const { return state_->name; }
  // For options to fill.
  nlohmann::json& body() const { return state_->body; }
  // Of the named member, once the command line has been parsed.
  std::string path() const;

  CLI::App* add(const char* verb, const char* help, Action action) const;
  // Its first argument is the name, which the help calls `argument` and `type_name`.
  CLI::App* add_named(const char* verb, const char* help, Action action, const char* argument = "name",
                      const char* type_name = "NAME") const;

  Action list(Render render) const { return show_at(state_->collection, std::move(render)); }
  // Posts the body with the name.
  Action create(Render render) const;
  Action get(Render render) const;
  // Posts the body to `route` below the member.
  Action post(const char* route, Render render) const;
  Action remove(Render render) const;

 private:
  struct State {
    CLI::App* app;
    Action& chosen;
    std::string collection;
    const char* name_help;
    std::string name{};
    nlohmann::json body = nlohmann::json::object();
  };
  std::shared_ptr<State> state_;
};

// A flag that sets a member of `body`, which must outlive the parsing.
CLI::Option* add_member_flag(CLI::App& command, const char* option, nlohmann::json& body, const char* member,
                             const char* help, bool value = true);
// The same for an option with a number.
template <typename Number>
CLI::Option* add_member_number(CLI::App& command, const char* option, nlohmann::json& body, const char* member,
                               const char* help) {
  const auto store = [&body, member](const Number& number) { body[member] = number; };
  return command.add_option_function<Number>(option, store, help)->type_name("N");
}
// Unlike CLI11's own binding, it does not take an empty value for a missing one.
CLI::Option* add_text_option(CLI::App& command, const char* option, std::optional<std::string>& text, const char* help);

}  // namespace cairn::cli
