#include "cli/disk_image.h"

#include <fmt/format.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <cstring>
#include <nlohmann/json.hpp>

#include "base/fd.h"
#include "base/typed_text.h"
#include "cli/commands.h"
#include "cli/program.h"
#include "cli/volumes/image_checks.h"

namespace cairn::cli {
namespace {

constexpr const char* kPackages = "install Debian's packages qemu-utils and qemu-block-extra";

// qemu-img takes "a:b.img" for a protocol, and "-b" for an option.
std::string plain_file(const std::string& path) { return path.starts_with('/') ? path : "./" + path; }

// Other users can read the arguments, so the secret comes on standard input.
constexpr const char* kSecretObject = "secret,id=chap,file=/dev/stdin";

std::string iscsi_options(const IscsiDisk& disk) {
  return fmt::format(
      "driver=iscsi,transport=tcp,portal={0},target={1},lun=0,initiator-name={2},user={2},"
      "password-secret=chap",
      disk.portal, disk.target, disk.initiator);
}

std::expected<void, Failure> run(const std::vector<std::string>& arguments,
                                 const std::function<void(std::string_view)>& output, int input = -1) {
  const auto end = run_program(arguments, output, input);
  if (!end) {
    Failure failure = end.error();
    if (failure.code == "not_found") failure.message += fmt::format(": {}", kPackages);
    return failure;
  }
  if (end->exit_code == 0) return {};
  if (end->errors.find("Unknown driver 'iscsi'") != std::string::npos) {
    return Failure{Exit::error, "not_found", fmt::format("qemu-img has no iSCSI driver: {}", kPackages)};
  }
  std::string said = end->errors.substr(0, end->errors.find_last_not_of(" \r\n") + 1);
  // There may be a line for each request. The last one says what qemu-img gave up on.
  said.erase(0, said.rfind('\n') + 1);
  if (said.empty()) said = fmt::format("qemu-img exited with status {}", end->exit_code);
  return Failure{Exit::error, "io_error", std::move(said)};
}

}  // namespace

std::expected<DiskImage, Failure> inspect_image(const std::string& path, const std::string& format,
                                                OtherFiles other_files) {
  TRY(const auto chosen, choose_import_format(path, format));
  const auto needs = [&path](const std::string& what) {
    return Failure{
        Exit::error, "invalid_argument",
        fmt::format("{} takes a part of its disk from {}. If you trust the image, pass --allow-backing-files; if it is "
                    "a raw image, pass --format raw",
                    path, what)};
  };
  if (chosen != "raw" && is_differencing_vhd(path)) {
    return Failure{Exit::error, "invalid_argument",
                   fmt::format("{} is a differencing VHD, which holds only the changes to its parent: "
                               "merge them first (Merge-VHD, or VBoxManage clonemedium)",
                               path)};
  }
  const bool stands_alone = other_files == OtherFiles::refused;
  if (stands_alone && chosen != "raw" && has_external_data_file(path)) return needs("an external data file");
  std::vector<std::string> arguments{"qemu-img", "info", "--output=json"};
  if (!chosen.empty()) arguments.insert(arguments.end(), {"-f", chosen});
  arguments.push_back(plain_file(path));
  std::string text;
  TRY(run(arguments, [&text](std::string_view piece) { text += piece; }));
  const auto info = nlohmann::json::parse(text, nullptr, false);
  if (!info.is_object() || number_of(info, "virtual-size") == 0) {
    return Failure{Exit::error, "invalid_argument", fmt::format("{} is not a disk image", path)};
  }
  if (const std::string other = find_other_file(info); stands_alone && !other.empty())
    return needs("the file " + other);
  return DiskImage{.path = path, .format = text_of(info, "format"), .bytes = number_of(info, "virtual-size")};
}

std::expected<void, Failure> check_image(const DiskImage& image) {
  constexpr int kOnlyLeaks = 3;  // space is wasted, no data harmed
  constexpr int kFormatHasNoCheck = 63;
  TRY(const auto end,
      run_program({"qemu-img", "check", "-f", image.format, plain_file(image.path)}, [](std::string_view) {}));
  if (end.exit_code == 0 || end.exit_code == kOnlyLeaks || end.exit_code == kFormatHasNoCheck) return {};
  // There may be a line for each cluster.
  const std::string first = end.errors.substr(0, end.errors.find('\n'));
  return Failure{Exit::error, "corrupt",
                 fmt::format("{} is corrupt or incomplete according to qemu-img check{}: get a new "
                             "copy, or try qemu-img check -r all on a copy",
                             image.path, first.empty() ? "" : " (" + first + ")")};
}

std::string format_of(std::string_view path) {
  for (const char* format : {"qcow2", "vmdk", "vhdx", "vdi"}) {
    if (lower_case(path).ends_with(std::string(".") + format)) return format;
  }
  return lower_case(path).ends_with(".vhd") ? "vpc" : "raw";
}

std::vector<std::string> import_arguments(const DiskImage& image, const IscsiDisk& volume, bool blank) {
  // -n: the volume exists. -W: blocks may be written in any order, several at once.
  std::vector<std::string> arguments{"qemu-img", "convert", "-p", "-n", "-W", "--object", kSecretObject};
  if (blank) arguments.emplace_back("--target-is-zero");
  arguments.insert(arguments.end(),
                   {"-f", image.format, "--target-image-opts", plain_file(image.path), iscsi_options(volume)});
  return arguments;
}

std::vector<std::string> export_arguments(const IscsiDisk& volume, const std::string& path, const std::string& format) {
  std::vector<std::string> arguments{"qemu-img", "convert", "-p", "--object", kSecretObject, "-O", format};
  // Otherwise the size is rounded to a geometry of cylinders and heads.
  if (format == "vpc") arguments.insert(arguments.end(), {"-o", "force_size=on"});
  arguments.insert(arguments.end(), {"--image-opts", iscsi_options(volume), plain_file(path)});
  return arguments;
}

std::optional<double> find_percent(std::string_view output) {
  const size_t end = output.rfind("/100%)");
  const size_t begin = output.rfind('(', end);
  if (end == std::string_view::npos || begin == std::string_view::npos) return std::nullopt;
  const std::string_view number = output.substr(begin + 1, end - begin - 1);
  double percent = 0;
  const auto [rest, error] = std::from_chars(number.data(), number.data() + number.size(), percent);
  if (error != std::errc() || rest != number.data() + number.size()) return std::nullopt;
  return percent;
}

std::expected<void, Failure> copy_image(const std::vector<std::string>& arguments, std::string_view secret,
                                        const std::function<void(double)>& progress) {
  const Fd input(::memfd_create("secret", MFD_CLOEXEC));
  if (!input || ::write(input.get(), secret.data(), secret.size()) != std::ssize(secret))
    return Failure{Exit::error, "unknown", fmt::format("can't run qemu-img: {}", std::strerror(errno))};
  const auto follow = [&progress](std::string_view piece) {
    if (const auto percent = find_percent(piece)) progress(*percent);
  };
  auto copied = run(arguments, follow, input.get());
  if (!copied && copied.error().code == "io_error")
    copied.error().message += "; cairn status shows the node's problems";
  return copied;
}

}  // namespace cairn::cli
