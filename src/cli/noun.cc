#include "cli/noun.h"

#include <fmt/format.h>

#include "cli/objects/object_settings.h"

namespace cairn::cli {

Action show_at(std::string path, Render render) {
  return
      [path = std::move(path), render = std::move(render)](Session& s) { return show(s, s.client.get(path), render); };
}

Render render_deleted(const char* what) {
  return [what](const nlohmann::json& answer, const Style& style) {
    return fmt::format("deleted {} {}\n{}", what, text_of(answer, "deleted"), warning_lines(answer, style));
  };
}

Noun::Noun(CLI::App& parent, Action& chosen, const char* word, std::string collection, const char* name_help,
           const char* help, const char* footer)
    : state_(std::make_shared<State>(add_noun(parent, word, help, footer), chosen, std::move(collection), name_help)) {}

std::string Noun::path() const { return state_->collection + "/" + percent_encode(name()); }

CLI::App* Noun::add(const char* verb, const char* help, Action action) const {
  return app().add_subcommand(verb, help)->callback([state = state_, action = std::move(action)] {
    state->chosen = action;
  });
}

CLI::App* Noun::add_named(const char* verb, const char* help, Action action, const char* argument,
                          const char* type_name) const {
  CLI::App* const command = add(verb, help, std::move(action));
  command->add_option(argument, name(), state_->name_help)->required()->type_name(type_name);
  return command;
}

Action Noun::create(Render render) const {
  return [state = state_, render = std::move(render)](Session& s) {
    state->body["name"] = state->name;
    return show(s, s.client.post(state->collection, state->body), render);
  };
}

Action Noun::get(Render render) const {
  return [*this, render = std::move(render)](Session& s) { return show(s, s.client.get(path()), render); };
}

Action Noun::post(const char* route, Render render) const {
  return [*this, route, render = std::move(render)](Session& s) {
    return show(s, s.client.post(path() + route, body()), render);
  };
}

Action Noun::remove(Render render) const {
  return [*this, render = std::move(render)](Session& s) { return show(s, s.client.remove(path()), render); };
}

CLI::Option* add_member_flag(CLI::App& command, const char* option, nlohmann::json& body, const char* member,
                             const char* help, bool value) {
  return command.add_flag_callback(option, [&body, member, value] { body[member] = value; }, help);
}

CLI::Option* add_text_option(CLI::App& command, const char* option, std::optional<std::string>& text,
                             const char* help) {
  return command.add_option_function<std::string>(option, [&text](const std::string& typed) { text = typed; }, help);
}

}  // namespace cairn::cli
