#include "access/strict_json.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <string>
#include <vector>

namespace cairn::access {
namespace {

// Looks at the structure before a tree is built, and stops at the first fault.
class StructureCheck final : public nlohmann::json::json_sax_t {
 public:
  StructureCheck(std::string_view text, size_t max_depth) : text_(text), max_depth_(max_depth) {}
  const std::string& problem() const { return problem_; }

  bool null() override { return true; }
  bool boolean(bool /*value*/) override { return true; }
  bool number_integer(number_integer_t /*value*/) override { return true; }
  bool number_unsigned(number_unsigned_t /*value*/) override { return true; }
  bool number_float(number_float_t /*value*/, const string_t& /*text*/) override { return true; }
  bool string(string_t& /*value*/) override { return true; }
  bool binary(binary_t& /*value*/) override { return true; }
  bool start_object(size_t /*size*/) override { return enter(); }
  bool end_object() override { return leave(); }
  bool start_array(size_t /*size*/) override { return enter(); }
  bool end_array() override { return leave(); }
  bool key(string_t& name) override {
    if (!members_.back().insert(name).second) problem_ = fmt::format("the member '{}' is given twice", name);
    return problem_.empty();
  }
  bool parse_error(size_t position, const std::string& /*token*/, const nlohmann::json::exception& /*why*/) override {
    const auto line = std::ranges::count(text_.substr(0, std::max<size_t>(position, 1) - 1), '\n') + 1;
    problem_ = fmt::format("the text is not valid JSON near byte {}, in line {}", position, line);
    return false;
  }

 private:
  bool enter() {
    members_.emplace_back();
    if (members_.size() > max_depth_) problem_ = fmt::format("the JSON has more than {} levels", max_depth_);
    return problem_.empty();
  }
  bool leave() {
    members_.pop_back();
    return true;
  }

  std::string_view text_;
  size_t max_depth_;
  std::vector<std::set<std::string>> members_;  // of each open object or array
  std::string problem_;
};

}  // namespace

Result<nlohmann::json> parse_strict_json(std::string_view text, size_t max_depth) {
  // The parser takes a zero byte for the end of the text.
  if (text.contains('\0')) return Error(Errc::invalid_argument, "the text has a zero byte; save it as UTF-8");
  StructureCheck check(text, max_depth);
  if (!nlohmann::json::sax_parse(text, &check)) return Error(Errc::invalid_argument, check.problem());
  return nlohmann::json::parse(text, nullptr, false);
}

}  // namespace cairn::access
