#include "csi/node/nvme_sysfs.h"

#include <dirent.h>
#include <fmt/core.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <system_error>

#include "base/decimal.h"
#include "csi/common/names.h"
#include "csi/common/text.h"

namespace cairn::csi {
namespace {

// Entries come and go at any time, so one that can't be read counts as absent.
std::vector<std::string> nvme_entries(const std::string& directory) {
  std::vector<std::string> names;
  const std::unique_ptr<DIR, int (*)(DIR*)> listing(::opendir(directory.c_str()), &::closedir);
  while (const dirent* entry = listing ? ::readdir(listing.get()) : nullptr) {
    if (std::string_view(entry->d_name).starts_with("nvme")) names.emplace_back(entry->d_name);
  }
  std::ranges::sort(names);
  return names;
}

}  // namespace

std::string NvmeController::attribute(std::string_view attribute) const {
  return fmt::format("/sys/class/nvme/{}/{}", name, attribute);
}

std::string NvmeController::secret() const {
  const std::string text = read_text(attribute("dhchap_secret")).value_or("");
  return text == "none" ? "" : text;
}

std::vector<NvmeNamespace> NvmeController::namespaces() const {
  std::vector<NvmeNamespace> found;
  for (const std::string& path : nvme_entries(attribute(""))) {
    // The path nvme0c2n1 belongs to the disk nvme0n1.
    const size_t controller = path.find('c');
    const auto id = parse_decimal<uint32_t>(read_text(attribute(path + "/nsid")).value_or(""));
    if (controller == std::string::npos || !id) continue;
    found.push_back({.id = *id,
                     .uuid = read_text(attribute(path + "/uuid")).value_or(""),
                     .device = "/dev/" + path.substr(0, controller) + path.substr(path.rfind('n')),
                     .path = path});
  }
  return found;
}

std::optional<NvmeNamespace> NvmeController::namespace_of(const Id128& volume) const {
  for (const NvmeNamespace& one : namespaces()) {
    if (one.uuid == uuid_text(volume)) return one;
  }
  return std::nullopt;
}

bool NvmeController::gives_access_to(const NvmeNamespace& one) const {
  const std::string state = read_text(attribute(one.path + "/ana_state")).value_or("optimized");
  return state == "optimized" || state == "non-optimized";
}

std::vector<NvmeController> list_nvme_controllers() {
  std::vector<NvmeController> controllers;
  for (const std::string& name : nvme_entries("/sys/class/nvme")) {
    NvmeController controller{.name = name};
    const auto value_of = [&](const char* attribute) {
      return read_text(controller.attribute(attribute)).value_or("");
    };
    controller.host_nqn = value_of("hostnqn");
    const Result<Address> gateway = parse_nvme_address(value_of("address"));
    if (!gateway) continue;
    controller.subsystem = value_of("subsysnqn");
    controller.gateway = *gateway;
    controller.live = value_of("state") == "live";
    controllers.push_back(controller);
  }
  return controllers;
}

Result<Address> parse_nvme_address(std::string_view text) {
  std::string_view host;
  std::optional<uint16_t> port;
  for (const std::string_view field : split_text(text, ',')) {
    if (field.starts_with("traddr=")) host = field.substr(7);
    if (field.starts_with("trsvcid=")) port = parse_decimal<uint16_t>(field.substr(8));
  }
  if (!port) return Error(Errc::invalid_argument, fmt::format("'{}' has no port", text));
  return Address::parse(host, *port);
}

std::optional<NvmeDisk> NvmeDisk::with_number(dev_t number) {
  std::error_code error;
  const std::filesystem::path directory =
      std::filesystem::canonical(fmt::format("/sys/dev/block/{}:{}", major(number), minor(number)), error);
  if (error) return std::nullopt;
  return NvmeDisk{.device = "/dev" / directory.filename(),
                  .uuid = read_text(directory / "uuid").value_or(""),
                  .namespace_id = parse_decimal<uint32_t>(read_text(directory / "nsid").value_or("")).value_or(0)};
}

}  // namespace cairn::csi
