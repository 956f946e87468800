#include "access/pattern.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace cairn::access {
namespace {

bool pattern_fits(std::string_view pattern, std::string_view text, std::string_view user = {},
                  Pattern::Options options = {}) {
  const Result<Pattern> parsed = Pattern::parse(pattern, options);
  EXPECT_TRUE(parsed) << pattern;
  return parsed && parsed->matches(text, user);
}

bool fits_by_backtracking(std::string_view pattern, std::string_view text) {
  if (pattern.empty()) return text.empty();
  if (pattern.front() == '*') {
    return fits_by_backtracking(pattern.substr(1), text) ||
           (!text.empty() && fits_by_backtracking(pattern, text.substr(1)));
  }
  return !text.empty() && (pattern.front() == '?' || pattern.front() == text.front()) &&
         fits_by_backtracking(pattern.substr(1), text.substr(1));
}

std::vector<std::string> all_words(std::string_view letters, size_t longest) {
  std::vector<std::string> words{""};
  for (size_t i = 0; words[i].size() < longest; ++i) {
    for (const char letter : letters) words.push_back(words[i] + letter);
  }
  return words;
}

TEST(Pattern, AgreesWithBacktrackingOnAllShortInputs) {
  const std::vector<std::string> texts = all_words("ab", 6);
  for (const std::string& pattern : all_words("ab*?", 5)) {
    for (const std::string& text : texts) {
      ASSERT_EQ(pattern_fits(pattern, text), fits_by_backtracking(pattern, text)) << pattern << " on " << text;
    }
  }
}

TEST(Pattern, AQuestionMarkTakesAWholeCharacter) {
  EXPECT_TRUE(pattern_fits("a?c", "a語c"));
  EXPECT_FALSE(pattern_fits("a??c", "aüc"));
  EXPECT_FALSE(pattern_fits("*??", "語"));
}

TEST(Pattern, ManyStarsDoNotTakeExponentialTime) {
  std::string pattern;
  for (int i = 0; i < 200; ++i) pattern += "*a";
  EXPECT_FALSE(pattern_fits(pattern + "b", std::string(1024, 'a')));
}

TEST(Pattern, WildcardsAndCaseFollowTheOptions) {
  EXPECT_FALSE(pattern_fits("abc", "ABC"));
  EXPECT_TRUE(pattern_fits("a*C", "Abc", "", {.ignore_case = true}));
  EXPECT_FALSE(pattern_fits("a*", "ab", "", {.wildcards = false}));
  EXPECT_TRUE(pattern_fits("a*", "a*", "", {.wildcards = false}));
}

TEST(Pattern, EscapesStandForTheirCharacters) {
  EXPECT_TRUE(pattern_fits("${*}${?}${$}", "*?$"));
  EXPECT_FALSE(pattern_fits("${*}", "a"));
  EXPECT_FALSE(pattern_fits("${?}", "a"));
  EXPECT_TRUE(pattern_fits("${open", "${open"));
}

TEST(Pattern, TheVariableIsTheUsersNameAndNoPattern) {
  EXPECT_TRUE(pattern_fits("home/${aws:username}/*", "home/ann/a", "ann"));
  EXPECT_FALSE(pattern_fits("home/${aws:username}/*", "home/ann/a", "an"));
  EXPECT_FALSE(pattern_fits("home/${aws:username}/*", "home/ann/a", "*"));
  EXPECT_FALSE(pattern_fits("home/${aws:username}*", "home/ann/a", ""));
  EXPECT_EQ(Pattern::parse("${aws:unknown}", {}).code(), Errc::invalid_argument);
}

}  // namespace
}  // namespace cairn::access
