// volume import, volume export.
#include <fmt/format.h>

#include <filesystem>
#include <memory>

#include "base/printable.h"
#include "base/time.h"
#include "base/units.h"
#include "cli/commands.h"
#include "cli/disk_image.h"
#include "cli/initiators.h"
#include "cli/stop_signals.h"
#include "cli/volumes/connected_hosts.h"
#include "cli/volumes/export_file.h"
#include "cli/volumes/image_access.h"
#include "cli/volumes/image_checks.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

struct ImageOptions {
  std::string volume;
  std::string file;
  std::string format;
  std::string pool;
  std::string width;
  bool overwrite = false;
  bool backing_files = false;
};

// On a terminal a bar, which goes to standard error, like everything that isn't the answer.
std::expected<void, Failure> copy_with_progress(const std::vector<std::string>& arguments, const IscsiDisk& volume) {
  const system::ProgressLine progress(true);
  const Time began = SystemClock().now();
  const auto show = [&](double percent) {
    std::string line = bar(static_cast<uint64_t>(percent * 100), 10'000, 30);
    const Duration passed = SystemClock().now() - began;
    if (percent >= 1 && passed > seconds(2)) {
      const double left = static_cast<double>(passed.ns) * (100 - percent) / percent;
      line += fmt::format("  {} to go", format_duration(Duration{static_cast<int64_t>(left)}));
    }
    progress.show(line);
  };
  auto done = copy_image(arguments, volume.secret, show);
  if (!done && has_stop_signal()) return Failure{Exit::error, "cancelled", "the copy was interrupted"};
  return done;
}

std::expected<HostAndPort, Failure> find_iscsi(const Session& session) {
  TRY(const auto status, session.client.get("/v1/status"));
  auto iscsi = find_service(status, "iscsi", session.client.endpoint());
  if (iscsi) return *std::move(iscsi);
  return Failure{Exit::error, "unavailable",
                 "images are copied over iSCSI, which this node doesn't serve: cairn status shows its services"};
}

std::expected<void, Failure> fill_new_volume(const Session& session, const std::string& volume, const DiskImage& image,
                                             const HostAndPort& iscsi) {
  ImageAccess access(session.client);
  TRY(const auto disk, access.open_volume(volume, iscsi));
  return copy_with_progress(import_arguments(image, disk, true), disk);
}

// Both return the volume.
AdminClient::Answer import_to_new(const Session& session, const ImageOptions& options, const DiskImage& image,
                                  const HostAndPort& iscsi) {
  const std::string& name = options.volume;
  json body = {{"name", name}, {"bytes", image.bytes}};
  if (!options.pool.empty()) body["pool"] = options.pool;
  if (!options.width.empty()) body["width"] = options.width;
  auto volume = session.client.post("/v1/volumes", body);
  if (!volume) return volume;
  defer_stop_signals();
  auto filled = fill_new_volume(session, name, image, iscsi);
  if (filled) return volume;
  // During a long copy, the name may have passed to another volume.
  const auto current = session.client.get(volume_path(name));
  if (current ? text_of(*current, "id") != text_of(*volume, "id") : current.error().exit == Exit::not_found)
    return filled.error();
  if (!current || !session.client.remove(volume_path(name))) {
    filled.error().message += fmt::format("; an incomplete volume is left: cairn volume remove {}", name);
  }
  return filled.error();
}

AdminClient::Answer import_over(const Session& session, const json& volume, const DiskImage& image,
                                const HostAndPort& iscsi) {
  const std::string name = text_of(volume, "name");
  if (number_of(volume, "bytes") < image.bytes) {
    return Failure{Exit::error, "no_space",
                   fmt::format("the image {} is larger than the volume: cairn volume resize {} {}", image.path, name,
                               format_size_exact(image.bytes))};
  }
  TRY(confirm_if_in_use(session, {volume_path(name)}, fmt::format("Overwrite volume {}?", name)));
  defer_stop_signals();
  ImageAccess access(session.client);
  TRY(const auto disk, access.open_volume(name, iscsi));
  auto copied = copy_with_progress(import_arguments(image, disk, false), disk);
  if (copied) return volume;
  copied.error().message += fmt::format("; {} may be partly overwritten", name);
  return copied.error();
}

Failure exists_already(const std::string& what) {
  return {Exit::conflict, "already_exists",
          fmt::format("{} already exists: choose another name, or pass --overwrite to replace its contents", what)};
}

Printed import_image(const Session& session, const ImageOptions& options) {
  TRY(const auto image,
      inspect_image(options.file, options.format, options.backing_files ? OtherFiles::allowed : OtherFiles::refused));
  TRY(const auto iscsi, find_iscsi(session));
  const auto old = session.client.get(volume_path(options.volume));
  if (!old && old.error().exit != Exit::not_found) return old.error();
  if (old && !options.overwrite) return exists_already(fmt::format("volume '{}'", options.volume));
  if (old && !options.pool.empty() && options.pool != text_of(*old, "pool")) {
    return Failure{Exit::conflict, "condition_failed",
                   fmt::format("volume '{}' is in pool '{}' and stays there: omit --pool, or import "
                               "into a new volume",
                               options.volume, text_of(*old, "pool"))};
  }
  if (old && !options.width.empty()) {
    return Failure{Exit::conflict, "condition_failed",
                   fmt::format("volume '{}' exists and keeps its width: omit --width, and see cairn volume widen",
                               options.volume)};
  }
  TRY(check_image(image));
  TRY(const auto volume,
      old ? import_over(session, *old, image, iscsi) : import_to_new(session, options, image, iscsi));
  if (session.json) return volume.dump(2) + "\n";
  if (const uint64_t rest = number_of(volume, "bytes") - image.bytes; rest > 0) {
    return fmt::format("imported {2} into the first {1} of volume {0}; the remaining {3} are unchanged\n",
                       options.volume, format_size(image.bytes), printable(options.file), format_size(rest));
  }
  return fmt::format("imported {1} into volume {0} ({2}, {3}); cairn volume show {0} shows how to connect\n",
                     options.volume, printable(options.file), format_size(image.bytes), image.format);
}

Printed export_image(const Session& session, const ImageOptions& options) {
  if (has_packed_name(options.file)) {
    return wrong_usage(fmt::format(
        "export doesn't compress, as the name {} suggests: export to a .raw or .qcow2 file, and compress that",
        options.file));
  }
  TRY(const auto iscsi, find_iscsi(session));
  TRY(const auto volume, session.client.get(volume_path(options.volume.substr(0, options.volume.find('@')))));
  std::error_code ignored;  // what can't be looked at can't be written either
  const bool existed = std::filesystem::exists(std::filesystem::symlink_status(options.file, ignored));
  if (existed && !options.overwrite) return exists_already(fmt::format("file {}", options.file));
  const std::string format = options.format.empty() ? format_of(options.file) : options.format;
  TRY(check_not_in_use(options.file));
  defer_stop_signals();
  ExportFile file;
  TRY(const auto path, file.begin(options.file, existed));
  ImageAccess access(session.client);
  TRY(const auto disk, access.open_clone(options.volume, iscsi));
  const auto copied = copy_with_progress(export_arguments(disk, path, format), disk);
  TRY(copied ? file.commit() : std::unexpected(copied.error()));
  if (session.json) return volume.dump(2) + "\n";
  const bool needs_format = format == "raw" && !is_raw_by_name(options.file);
  return fmt::format("exported volume {1} to {0} ({2}){3}\n", printable(options.file), options.volume, format,
                     needs_format ? "; import it with --format raw" : "");
}

}  // namespace

void add_image_commands(CLI::App& volume, Action& chosen) {
  const auto options = std::make_shared<ImageOptions>();
  const auto add = [&](const char* command, const char* help, const char* format_help) {
    auto* sub = volume.add_subcommand(command, help);
    sub->add_option("volume", options->volume, "the volume's name")->required()->type_name("VOLUME");
    sub->add_option("file", options->file, "the image file")->required()->type_name("FILE");
    sub->add_option("--format", options->format, format_help)->type_name("FORMAT");
    return sub;
  };
  auto* in =
      add("import", "import a disk image into a new or existing volume",
          "raw, qcow2, vmdk, ...; default: raw for .raw and .iso files and block devices, else as the contents say");
  in->add_flag("--overwrite", options->overwrite, "allow overwriting an existing volume, up to the image's size");
  in->add_option("--pool", options->pool, "store a new volume in this pool (default)")->type_name("POOL");
  in->add_option("--width", options->width, "the number of groups that hold a new volume, or all; default: by its size")
      ->type_name("N|all");
  in->add_flag("--allow-backing-files", options->backing_files,
               "read the backing files, data files and extents that the image names");
  in->footer(
      "Examples:\n"
      "  cairn volume import vm1 debian-12-genericcloud-amd64.qcow2\n"
      "  cairn volume import vm1 disk.img --format raw\n\n"
      "Needs qemu-img with its iSCSI driver (Debian's packages qemu-utils and qemu-block-extra).");
  on_command(in, chosen, [options](Session& s) { return import_image(s, *options); });

  auto* out = add("export", "export a volume or a snapshot to a disk image",
                  "raw, qcow2, vmdk, ...; default: from the file extension, else raw");
  out->add_flag("--overwrite", options->overwrite, "replace an existing file, once the new one is complete");
  out->footer(
      "Examples:\n"
      "  cairn volume export vm1 vm1.qcow2          as it is now, also while it is in use\n"
      "  cairn volume export vm1@monday vm1.raw\n\n"
      "Needs qemu-img with its iSCSI driver (Debian's packages qemu-utils and qemu-block-extra).");
  on_command(out, chosen, [options](Session& s) { return export_image(s, *options); });
}

}  // namespace cairn::cli
