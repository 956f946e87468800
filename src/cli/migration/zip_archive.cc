#include "cli/migration/zip_archive.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <zip.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <memory>
#include <utility>

#include "base/units.h"
#include "base/utf8.h"

namespace cairn::cli {
namespace {

using ZipHandle = std::unique_ptr<zip_t, decltype(&zip_discard)>;

Result<ZipHandle> open_zip(const std::string& path, size_t max_bytes) {
  struct stat status{};
  if (::stat(path.c_str(), &status) != 0) return Error(Errc::io_error, std::strerror(errno));
  if (!S_ISREG(status.st_mode)) return Error(Errc::invalid_argument, "it is not a regular file");
  // libzip reads the whole directory before it can be asked for the number of files.
  if (std::cmp_greater(status.st_size, max_bytes))
    return Error(Errc::too_large, fmt::format("it is larger than {}", format_size(max_bytes)));
  int code = ZIP_ER_NOZIP;
  ZipHandle archive(status.st_size == 0 ? nullptr : zip_open(path.c_str(), ZIP_RDONLY, &code), &zip_discard);
  if (archive) return archive;
  zip_error_t error;
  zip_error_init_with_code(&error, code);
  std::string why = fmt::format("it can't be read as a zip archive: {}", zip_error_strerror(&error));
  zip_error_fini(&error);
  return Error(code == ZIP_ER_OPEN ? Errc::io_error : Errc::invalid_argument, std::move(why));
}

// Stops after more than `max_bytes`.
Result<std::string> unpack_file(zip_t* archive, zip_uint64_t index, size_t max_bytes) {
  const std::unique_ptr<zip_file_t, decltype(&zip_fclose)> file(zip_fopen_index(archive, index, 0), &zip_fclose);
  if (!file) return Error(Errc::invalid_argument, zip_strerror(archive));
  std::string content;
  std::array<char, 16 * kKiB> buffer{};
  while (content.size() <= max_bytes) {
    const zip_int64_t count = zip_fread(file.get(), buffer.data(), buffer.size());
    if (count < 0) return Error(Errc::invalid_argument, zip_file_strerror(file.get()));
    if (count == 0) break;
    content.append(buffer.data(), static_cast<size_t>(count));
  }
  return content;
}

}  // namespace

Result<ZipFiles> read_zip(const std::string& path, const ZipLimits& limits) {
  TRY(const ZipHandle archive, open_zip(path, limits.total_bytes));
  const auto count = static_cast<zip_uint64_t>(zip_get_num_entries(archive.get(), 0));
  if (count > limits.files) return Error(Errc::too_large, fmt::format("it has more than {} files", limits.files));
  ZipFiles files;
  size_t room = limits.total_bytes;
  for (zip_uint64_t index = 0; index < count; ++index) {
    const char* const stored_name = zip_get_name(archive.get(), index, ZIP_FL_ENC_GUESS);
    if (stored_name == nullptr) return Error(Errc::invalid_argument, zip_strerror(archive.get()));
    const std::string name = stored_name;
    if (!is_utf8(name)) return Error(Errc::invalid_argument, "the name of a file is not in UTF-8");
    if (name.ends_with('/')) continue;
    Result<std::string> content = unpack_file(archive.get(), index, std::min(room, limits.file_bytes));
    if (!content) return std::move(content).error().with_context(name);
    if (content->size() > limits.file_bytes)
      return Error(Errc::too_large, fmt::format("{} unpacks to more than {}", name, format_size(limits.file_bytes)));
    if (content->size() > room)
      return Error(Errc::too_large, fmt::format("it unpacks to more than {}", format_size(limits.total_bytes)));
    room -= content->size();
    if (!files.emplace(name, *std::move(content)).second)
      return Error(Errc::invalid_argument, fmt::format("it has the file {} twice", name));
  }
  return files;
}

}  // namespace cairn::cli
