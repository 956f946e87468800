// A multipart/form-data body, whole and in small pieces: both must give the same parts, and none has the delimiter.
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/assert.h"
#include "gateway/http/body.h"
#include "gateway/http/form_data.h"
#include "gateway/http/testing/string_source.h"
#include "mem/arena.h"
#include "mem/pool.h"
#include "reactor/testing/test_loop.h"

namespace {

using namespace cairn;

struct Memory {
  TestLoop loop;
  Registry registry;
  mem::Arena arena = *mem::Arena::create(1 << 20);
  mem::Pool pool{loop, registry, arena.memory(), 0};
};

// None: the form is refused.
using Parts = std::optional<std::vector<std::string>>;

Task<Parts> read_parts(http::FormData* form) {
  std::vector<std::string> seen;
  for (;;) {
    const auto part = co_await form->next_part();
    if (!part) co_return std::nullopt;
    if (!*part) co_return seen;
    const auto content = co_await http::read_text(*form, SIZE_MAX);
    if (!content) co_return std::nullopt;
    seen.insert(seen.end(), {(*part)->name, (*part)->filename.value_or(""), (*part)->content_type, *content});
  }
}

Parts parts_of(const std::string& body, const std::string& boundary, size_t piece) {
  static Memory memory;
  http::testing::StringSource source(body, piece);
  http::FormData form(source, boundary, memory.pool);
  return memory.loop.run(&read_parts, &form);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  // The first line is the Content-Type.
  const std::string input(reinterpret_cast<const char*>(data), size);
  const size_t end = input.find('\n');
  const auto boundary = http::FormData::boundary_of(input.substr(0, end));
  if (!boundary || end == std::string::npos) return 0;
  const std::string body = input.substr(end + 1);
  const Parts whole = parts_of(body, *boundary, SIZE_MAX);
  ASSERT(whole == parts_of(body, *boundary, 1 + size % 7));
  if (!whole) return 0;
  const std::string delimiter = "\r\n--" + *boundary;
  for (const std::string& text : *whole) ASSERT(!text.contains(delimiter));
  return 0;
}
