#include "kv/folder_scan.h"

#include <algorithm>
#include <string>
#include <utility>

#include "kv/prefix_store.h"

namespace cairn::kv {
namespace {

// Empty if the key is in no folder.
std::string folder_of(const std::string& key, const Delimiter& delimiter) {
  const size_t at = key.find(delimiter.text, delimiter.from);
  const size_t end = at + delimiter.text.size();
  return at == std::string::npos || end + delimiter.suffix_bytes > key.size() ? std::string() : key.substr(0, end);
}

}  // namespace

Task<Result<ScanResult>> scan_folders(Loop& loop, std::function<Task<Result<ScanResult>>(ScanOptions)> scan,
                                      ScanOptions options) {
  const Delimiter delimiter = std::exchange(options.delimiter, {});
  if (delimiter.text.empty()) co_return co_await scan(std::move(options));
  ScanResult result;
  size_t bytes = 0;
  ScanOptions step = options;
  step.max_items = std::min<size_t>(options.max_items, 8);
  for (size_t seeks = 1;; ++seeks) {
    // Scans of cached keys don't suspend, and the reactor has other clients.
    if (seeks % 16 == 0) co_await loop.yield();
    CO_TRY(ScanResult page, co_await scan(step));
    size_t used = 0;
    for (KeyValue& item : page.items) {
      if (item.key < step.begin || (!step.end.empty() && item.key >= step.end)) continue;
      bytes += item.key.size() + item.value.size();
      result.more = !result.items.empty() && (result.items.size() >= options.max_items || bytes > options.max_bytes);
      if (result.more) co_return result;
      const std::string folder = folder_of(item.key, delimiter);
      if (options.reverse) {
        step.end = folder.empty() ? item.key : folder;
      } else {
        step.begin = folder.empty() ? item.key + '\0' : prefix_end(folder);
      }
      ++used;
      result.items.push_back(std::move(item));
      // An empty bound would begin the scan again.
      if ((options.reverse ? step.end : step.begin).empty()) co_return result;
    }
    if (!page.more || used == 0 || (!step.end.empty() && step.begin >= step.end)) co_return result;
    // A seek costs about as much as reading a few keys, so the pages grow while most of their keys are wanted.
    step.max_items = std::min(used * 2 > page.items.size() ? step.max_items * 2 : 2, options.max_items);
  }
}

}  // namespace cairn::kv
