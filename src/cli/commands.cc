#include "cli/commands.h"

#include <fmt/format.h>

#include "base/printable.h"
#include "base/units.h"
#include "cli/input.h"

namespace cairn::cli {
namespace {

nlohmann::json with_printable_texts(nlohmann::json value) {
  if (value.is_string()) return printable(value.get_ref<const std::string&>());
  if (!value.is_structured()) return value;
  for (nlohmann::json& part : value) part = with_printable_texts(std::move(part));
  return value;
}

}  // namespace

CLI::Option* add_member_option(CLI::App& command, const char* option, nlohmann::json& body, const char* member,
                               const char* help) {
  return command.add_option_function<std::string>(
      option, [&body, member](const std::string& text) { body[member] = text; }, help);
}

CLI::App* on_command(CLI::App* command, Action& chosen, Action action) {
  return command->callback([&chosen, action = std::move(action)] { chosen = action; });
}

CLI::App* add_get_command(CLI::App& parent, Action& chosen, const char* name, const char* help, const char* path,
                          Render render) {
  return on_command(parent.add_subcommand(name, help), chosen, [path, render = std::move(render)](Session& session) {
    return show(session, session.client.get(path), render);
  });
}

CLI::App* add_noun(CLI::App& parent, const char* name, const char* help, const char* footer) {
  CLI::App* const noun = parent.add_subcommand(name, help)->require_subcommand(1);
  return footer == nullptr ? noun : noun->footer(footer);
}

Printed show(const Session& session, const AdminClient::Answer& answer, const Render& render) {
  if (!answer) return answer.error();
  return session.json ? answer->dump(2) + "\n" : render(with_printable_texts(*answer), session.style);
}

std::string text_of(const nlohmann::json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_string() ? printable(found->get_ref<const std::string&>()) : "";
}

std::string text_or(const nlohmann::json& object, const char* name, const char* fallback) {
  const std::string text = text_of(object, name);
  return text.empty() ? fallback : text;
}

uint64_t number_of(const nlohmann::json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_number_integer() && *found >= 0 ? found->get<uint64_t>() : 0;
}

double real_of(const nlohmann::json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_number() ? found->get<double>() : 0;
}

bool is_set(const nlohmann::json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && *found == true;
}

const nlohmann::json& list_of(const nlohmann::json& object, const char* name) {
  static const nlohmann::json kEmpty = nlohmann::json::array();
  const auto found = object.find(name);
  return found != object.end() && found->is_array() ? *found : kEmpty;
}

std::vector<std::string> texts_of(const nlohmann::json& object, const char* name) {
  std::vector<std::string> texts;
  for (const nlohmann::json& item : list_of(object, name)) {
    if (item.is_string()) texts.push_back(printable(item.get_ref<const std::string&>()));
  }
  return texts;
}

const nlohmann::json& part_of(const nlohmann::json& object, const char* name) {
  static const nlohmann::json kEmpty = nlohmann::json::object();
  const auto found = object.find(name);
  return found != object.end() && found->is_object() ? *found : kEmpty;
}

std::vector<std::string> label_pairs(const nlohmann::json& resource) {
  const nlohmann::json& labels = part_of(resource, "labels");
  std::vector<std::string> pairs;
  for (const auto& [name, value] : labels.items())
    pairs.push_back(printable(name) + "=" + text_of(labels, name.c_str()));
  return pairs;
}

std::string render_labels(const nlohmann::json& resource, size_t width) {
  std::string out;
  for (const std::string& pair : label_pairs(resource)) out += fmt::format("{:<{}}{}\n", "label", width, pair);
  return out;
}

std::string volume_path(std::string_view name) { return "/v1/volumes/" + percent_encode(name); }

std::expected<void, Failure> confirm_if_asking(const Session& session, std::string_view question) {
  if (!session.asks) return {};
  return confirm(question);
}

std::expected<uint64_t, Failure> size_of(std::string_view text) {
  const auto bytes = parse_size(text);
  if (bytes) return *bytes;
  return wrong_usage(bytes.error().message());
}

namespace {

std::string words_of(const CLI::App& app) {
  std::string words;
  for (const auto* command : app.get_subcommands({})) words += command->get_name() + " ";
  for (const auto* option : app.get_options()) {
    for (const auto& name : option->get_lnames()) words += "--" + name + " ";
  }
  if (!words.empty()) words.pop_back();
  return words;
}

void append_cases(const CLI::App& app, const std::string& path, std::string& cases) {
  cases += fmt::format("    '{}') words='{}' ;;\n", path, words_of(app));
  for (const auto* command : app.get_subcommands({})) {
    append_cases(*command, path + " " + command->get_name(), cases);
    for (const std::string& alias : command->get_aliases())
      append_cases(*command, fmt::format("{} {}", path, alias), cases);
  }
}

}  // namespace

std::string bash_completion(const CLI::App& app) {
  std::string script = R"sh(# Completion for cairn; add to ~/.bashrc:  eval "$(cairn completion bash)"
_cairn() {
  local path=cairn word words
  for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case $word in -*) ;; *) path="$path $word" ;; esac
  done
  case $path in
)sh";
  append_cases(app, app.get_name(), script);
  script += R"sh(    *) words= ;;
  esac
  COMPREPLY=($(compgen -W "$words" -- "${COMP_WORDS[COMP_CWORD]}"))
}
complete -F _cairn cairn
)sh";
  return script;
}

}  // namespace cairn::cli
