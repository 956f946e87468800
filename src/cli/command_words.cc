#include "cli/command_words.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "base/typed_text.h"

namespace cairn::cli {
namespace {

std::vector<std::string> synonyms_of(std::string_view verb) {
  if (verb == "create") return {"add", "new"};
  if (verb == "add") return {"create", "new"};
  if (verb == "list") return {"ls"};
  if (verb == "show") return {"info", "get"};
  if (verb == "remove") return {"delete", "rm"};
  if (verb == "admit") return {"allow"};
  if (verb == "expel") return {"revoke"};
  return {};
}

// Each spelling, with the word to suggest for it.
using Spellings = std::vector<std::pair<std::string, std::string>>;

// "; did you mean 'x'?", or "".
std::string suggestion(std::string_view word, const Spellings& spellings) {
  const std::string typed = lower_case(word);
  std::string best;
  size_t best_distance = std::max<size_t>(2, typed.size() / 3) + 1;
  for (const auto& [spelling, name] : spellings) {
    const bool abbreviates = typed.size() >= 3 && spelling.starts_with(typed);
    const size_t distance = abbreviates ? 1 : edit_distance(typed, spelling);
    if (distance >= std::min(best_distance, spelling.size())) continue;
    best = name;
    best_distance = distance;
  }
  return best.empty() ? "" : fmt::format("; did you mean '{}'?", best);
}

Spellings options_of(const CLI::App* command) {
  Spellings spellings;
  for (; command != nullptr; command = command->get_parent()) {
    for (const CLI::Option* option : command->get_options()) {
      for (const std::string& name : option->get_lnames()) spellings.emplace_back("--" + name, "--" + name);
    }
  }
  return spellings;
}

}  // namespace

void add_verb_aliases(CLI::App& app) {
  for (CLI::App* noun : app.get_subcommands({})) {
    for (CLI::App* verb : noun->get_subcommands({})) {
      for (const std::string& synonym : synonyms_of(verb->get_name())) verb->alias(synonym);
    }
    add_verb_aliases(*noun);  // for "user policy remove"
  }
}

std::string explain_wrong_word(const CLI::App& app) {
  const CLI::App* command = &app;
  std::string path = app.get_name();
  while (!command->get_subcommands().empty()) {
    command = command->get_subcommands().front();
    path += " " + command->get_name();
  }
  const std::vector<std::string> unparsed = app.remaining(true);
  const std::string word = unparsed.empty() ? "" : unparsed.front();
  if (word.starts_with("--") && word.size() > 2) {
    const std::string option = word.substr(0, word.find('='));
    const std::string hint = suggestion(option, options_of(command));
    return fmt::format("'{}' has no option '{}'{}", path, option, hint.empty() ? "; see " + path + " --help" : hint);
  }
  Spellings spellings;
  std::vector<std::string> names;
  for (const CLI::App* next : command->get_subcommands({})) {
    names.push_back(next->get_name());
    spellings.emplace_back(next->get_name(), next->get_name());
    for (const std::string& alias : next->get_aliases()) spellings.emplace_back(alias, next->get_name());
  }
  if (word == "help") return fmt::format("for help, run {} --help, or add --help to any command", path);
  if (names.empty() && word.empty()) return "";
  if (names.empty()) return fmt::format("'{0}' does not take the argument '{1}'; see {0} --help", path, word);
  const std::string all = fmt::format("{}", fmt::join(names, ", "));
  if (word.empty()) return fmt::format("'{}' needs a command: {}", path, all);
  const std::string hint = suggestion(word, spellings);
  return fmt::format("'{}' has no command '{}'{}", path, word, hint.empty() ? "; its commands are " + all : hint);
}

}  // namespace cairn::cli
