// The words of the command line: synonyms of its verbs, and what to say about a word that it doesn't know.
#pragma once

#include <CLI/CLI.hpp>
#include <string>

namespace cairn::cli {

// Every noun has the verbs create, list, show and remove where they make sense. This adds their usual synonyms.
void add_verb_aliases(CLI::App& app);

// After a parse that failed: names the wrong or missing word, and the nearest right one. "": there is none.
std::string explain_wrong_word(const CLI::App& app);

}  // namespace cairn::cli
