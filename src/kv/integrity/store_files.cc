#include "kv/integrity/store_files.h"

#include <fmt/format.h>
#include <rocksdb/sst_file_reader.h>

#include <cerrno>
#include <filesystem>
#include <system_error>

#include "base/decimal.h"
#include "kv/integrity/manifest_check.h"
#include "kv/rocks_file_system.h"

namespace cairn::kv {
namespace {

// A lack of permissions or descriptors says nothing about a file's content.
Error error_of_read(const rocksdb::Status& status) {
  const std::string text = status.ToString();
  if (status.IsPathNotFound() || status.IsNotFound()) return {Errc::not_found, text};
  const bool is_bad = !status.IsIOError() || text.contains(std::generic_category().message(EIO));
  return {is_bad ? Errc::corrupt : Errc::io_error, text};
}

}  // namespace

std::map<std::string, uint64_t> StoreFiles::sizes() const {
  std::map<std::string, uint64_t> sizes;
  if (files_ != nullptr) {
    for (const std::string& name : files_->list()) sizes[name] = files_->size_of(name).value_or(0);
    return sizes;
  }
  std::error_code error;
  for (std::filesystem::directory_iterator at(directory_, error), end; !error && at != end; at.increment(error)) {
    std::error_code gone;
    const uint64_t size = at->file_size(gone);
    if (!gone && at->path().extension() == ".sst") sizes[at->path().filename()] = size;
  }
  return sizes;
}

Result<std::string> StoreFiles::read(const std::string& name) const {
  if (files_ != nullptr) return files_->read_file(name);
  std::string content;
  const auto status = rocksdb::ReadFileToString(rocksdb::Env::Default(), directory_ + "/" + name, &content);
  if (!status.ok()) return error_of_read(status);
  return content;
}

Result<void> StoreFiles::verify_manifest() const {
  constexpr std::string_view kPrefix = "MANIFEST-";
  TRY(const std::string current, read("CURRENT"));
  const std::string name = current.substr(0, current.size() - 1);
  if (!current.ends_with('\n') || !name.starts_with(kPrefix) || !parse_decimal(name.substr(kPrefix.size()))) {
    return Error(Errc::corrupt, "CURRENT does not name a manifest");
  }
  const Result<std::string> manifest = read(name);
  if (manifest.code() == Errc::not_found) {
    if (read("CURRENT").value_or(current) != current) return verify_manifest();  // it has just been replaced
    return Error(Errc::corrupt, fmt::format("CURRENT names {}, which does not exist", name));
  }
  Result<void> checked = manifest ? check_manifest(*manifest, files_ == nullptr) : manifest.error();
  if (!checked) return std::move(checked).error().with_context(name);
  return {};
}

Result<void> StoreFiles::verify_table(const std::string& name) const {
  rocksdb::Options options;
  const auto env = files_ == nullptr ? nullptr : use_device_files(*files_, options);
  rocksdb::SstFileReader reader(options);
  rocksdb::Status status = reader.Open(directory_ + "/" + name);
  if (status.ok()) status = reader.VerifyChecksum();
  if (status.ok()) return {};
  if (files_ != nullptr && !status.IsPathNotFound()) return Error(Errc::corrupt, status.ToString());
  return error_of_read(status);
}

}  // namespace cairn::kv
