// volume create, list, show, resize, widen, rename, remove.
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <memory>

#include "base/typed_text.h"
#include "base/units.h"
#include "cli/commands.h"
#include "cli/initiators.h"
#include "cli/noun.h"
#include "cli/volumes/connected_hosts.h"
#include "cli/volumes/corrupt_ranges.h"

namespace cairn::cli {
namespace {

// "default (1), db (3)": targets, and the volume's number in each.
std::string targets_of(const json& volume) {
  std::string out;
  for (const auto& target : list_of(volume, "targets")) {
    out += fmt::format("{}{} ({})", out.empty() ? "" : ", ", text_of(target, "name"), number_of(target, "number"));
  }
  return out.empty() ? "-" : out;
}

// What is shown of a volume, and how to use it.
Printed show_with_connection(const Session& session, const AdminClient::Answer& volume) {
  if (!volume || session.json) return show(session, volume, &render_volume);
  const auto status = session.client.get("/v1/status");
  // A provisioner may not read the status.
  if (!status && status.error().code == "permission_denied") return show(session, volume, &render_volume);
  if (!status) return status.error();
  std::string out = render_volume(*volume, session.style) + how_to_connect(*volume, *status, session.client.endpoint());
  if (list_of(*volume, "targets").empty()) {
    out += fmt::format("\nThe volume is not attached to a target: cairn target attach TARGET {}\n",
                       text_of(*volume, "name"));
  }
  return out;
}

// By lines; "" if there was none. Rates are what `volume stats` is for.
std::string activity_since_start(const json& volume) {
  std::string out;
  for (const char* operation : {"read", "write", "discard"}) {
    const json& counts = part_of(part_of(volume, "activity"), operation);
    const uint64_t operations = number_of(counts, "operations");
    if (operations == 0) continue;
    out += fmt::format("{:<9}  {} since the node started, {}, mean latency {}", operation, operations,
                       format_size(number_of(counts, "bytes")),
                       format_duration(microseconds(static_cast<int64_t>(number_of(counts, "total_us") / operations))));
    if (const uint64_t errors = number_of(counts, "errors"); errors > 0) out += fmt::format("; {} failed", errors);
    out += "\n";
  }
  return out;
}

// "": the size is what was asked for.
std::string note_of_rounding(const json& volume) {
  if (!volume.contains("requested_bytes")) return "";
  return fmt::format("rounded up from {} to {} bytes, a whole number of blocks\n", number_of(volume, "requested_bytes"),
                     number_of(volume, "bytes"));
}

std::string describe_volume_leader(const json& volume) {
  if (const uint64_t groups = number_of(volume, "leaderless_groups"); groups > 0)
    return fmt::format("no leader responds for {} of its groups", groups);
  const bool is_current = volume.contains("leaderless_groups");
  const std::string node = text_of(volume, is_current ? "leading_node" : "preferred_node");
  return fmt::format("{}led by {}", is_current ? "" : "to be ", node.empty() ? "several nodes" : "node " + node);
}

// "4 (1 so far), led by node a"
std::string describe_width(const json& volume) {
  if (!volume.contains("groups")) return "all";
  const uint64_t width = number_of(volume, "width");
  const size_t groups = list_of(volume, "groups").size();
  return fmt::format("{}{}, {}", width, groups < width ? fmt::format(" ({} so far)", groups) : "",
                     describe_volume_leader(volume));
}

// "": the volume has all its groups.
std::string note_of_pending_splits(const json& volume) {
  if (!volume.contains("groups") || list_of(volume, "groups").size() >= number_of(volume, "width")) return "";
  return "Its groups split in the background. A split waits while a replica of the group is down, catching up or\n"
         "moving, and in a cluster while etcd is down. To check for these: cairn health\n";
}

struct NewVolume {
  std::string name;
  std::string size;
  std::string block;
  std::string source;
  std::string target;
  std::string pool;
  std::string width;
  bool no_target = false;
};

// What to tell if a volume is made on this target; "" if it exists. Its name may be a slip of the finger, and the one
// that was meant closed to most hosts.
Printed warning_of_new_target(const Session& session, const std::string& name) {
  if (name.empty() || session.json) return "";
  TRY(const auto targets, session.client.get("/v1/targets"));
  const auto is_it = [&name](const json& target) { return text_of(target, "name") == name; };
  if (std::ranges::any_of(list_of(targets, "targets"), is_it)) return "";
  return fmt::format(
      "\n"
      "{0}\n"
      "  to restrict access:   cairn target admit {1} HOST --new-secret\n"
      "  if you meant another: cairn target remove {1}, then cairn target attach TARGET VOLUME\n",
      session.style(
          Tone::warning,
          fmt::format("Target {} was created, and is open to root on the node's machine and to volumes.open_networks.",
                      name)),
      name);
}

Printed make_volume(const Session& session, const NewVolume& wanted) {
  if (wanted.size.empty() && wanted.source.empty()) {
    return wrong_usage(fmt::format("the size is missing. For example: cairn volume create {} 10GiB", wanted.name));
  }
  json body = {{"name", wanted.name}};
  if (!wanted.size.empty()) {
    TRY(const auto bytes, size_of(wanted.size));
    body["bytes"] = bytes;
  }
  if (!wanted.block.empty()) {
    TRY(const auto bytes, option_value("--block", parse_size(wanted.block)));
    // No block has 4000 bytes, so "4KB" means 4096.
    if (bytes != 0) body["block_bytes"] = lower_case(wanted.block).contains("kb") ? bytes / 1000 * kKiB : bytes;
  }
  if (!wanted.source.empty()) body[wanted.source.contains('@') ? "source" : "clone_of"] = wanted.source;
  if (!wanted.target.empty()) body["target"] = wanted.target;
  if (!wanted.pool.empty()) body["pool"] = wanted.pool;
  if (!wanted.width.empty()) body["width"] = wanted.width;
  if (wanted.no_target) body["target"] = nullptr;
  TRY(const auto warning, warning_of_new_target(session, wanted.target));
  auto shown = show_with_connection(session, session.client.post("/v1/volumes", body));
  if (shown) *shown += warning;
  return shown;
}

Printed resize(const Session& session, const std::string& name, const std::string& size, bool shrink) {
  TRY(const auto bytes, size_of(size));
  if (shrink) {
    TRY(confirm_if_in_use(session, {volume_path(name)},
                          fmt::format("Discard the data of volume {} beyond {}?", name, format_size(bytes))));
  }
  auto answer = session.client.post(volume_path(name) + "/resize", {{"bytes", bytes}, {"shrink", shrink}});
  if (!answer && answer.error().code == "condition_failed") answer.error().message += " (--shrink)";
  return show(session, answer, [](const json& volume, const Style&) {
    return fmt::format("resized volume {} to {}\n", text_of(volume, "name"), format_size(number_of(volume, "bytes"))) +
           note_of_rounding(volume);
  });
}

Printed remove_volume(const Session& session, const std::string& name, bool with_snapshots) {
  TRY(confirm_if_in_use(session, {volume_path(name)}, fmt::format("Remove volume {} and all its data?", name)));
  auto answer = session.client.remove(volume_path(name) + (with_snapshots ? "?snapshots=true" : ""));
  if (!answer && answer.error().code == "condition_failed") answer.error().message += " (--snapshots)";
  return show(session, answer, saying("removed volume {}; its space is freed in the background", "deleted"));
}

void add_create(CLI::App& volume, Action& chosen) {
  const auto wanted = std::make_shared<NewVolume>();
  auto* create_volume = volume.add_subcommand("create", "create a volume, and print how to connect to it");
  create_volume->add_option("name", wanted->name, "the volume's name")->required()->type_name("NAME");
  create_volume->add_option("size", wanted->size, "the size, such as 10GiB; the volume is thin-provisioned")
      ->type_name("SIZE");
  auto* block =
      create_volume->add_option("--block", wanted->block, "block size: 512 (default) or 4k")->type_name("SIZE");
  create_volume
      ->add_option("--from", wanted->source,
                   "create the volume as a clone of this snapshot or volume; no data is copied")
      ->type_name("VOLUME[@SNAPSHOT]")
      ->excludes(block);
  auto* target = create_volume
                     ->add_option("--target", wanted->target,
                                  "attach the volume to this target, which is created if necessary (default)")
                     ->type_name("TARGET");
  create_volume->add_flag("--no-target", wanted->no_target, "don't attach the volume to a target")->excludes(target);
  create_volume->add_option("--pool", wanted->pool, "store it in this pool (default); a clone stays in its source's")
      ->type_name("POOL");
  create_volume
      ->add_option("--width", wanted->width, "the number of groups that hold the volume, or all; default: by its size")
      ->type_name("N|all");
  create_volume->footer(
      "Examples:\n"
      "  cairn volume create vm1 20GiB\n"
      "  cairn volume create vm2 --from vm1@installed      a clone, with the snapshot's size\n"
      "  cairn volume create log 100GiB --block 4096 --target db");
  on_command(create_volume, chosen, [wanted](Session& s) { return make_volume(s, *wanted); });
}

std::string render_widened(const json& volume, const Style& /*style*/) {
  return fmt::format("volume {} has width {}\n", text_of(volume, "name"), describe_width(volume)) +
         note_of_pending_splits(volume);
}

// Names what else accept-loss changes. Asks only on a terminal, so that scripts go on.
std::expected<void, Failure> confirm_shared_losses(const Session& session, const std::string& name) {
  if (session.json) return {};
  TRY(const auto volume, session.client.get(volume_path(name)));
  std::string names;
  for (const auto& other : list_of(volume, "loss_shared_with")) {
    if (other.is_string()) names += fmt::format("  {}\n", other.get<std::string>());
  }
  if (names.empty()) return {};
  fmt::print(stderr, "The lost ranges of {} will also read as zeroes in its snapshots, and may in its clones:\n{}",
             name, names);
  return confirm_if_asking(session, "Accept the loss for them too?");
}

Printed accept_volume_loss(Session& session, const std::string& name) {
  TRY(confirm_shared_losses(session, name));
  const auto volume = session.client.post(volume_path(name) + "/accept-loss", json::object());
  if (volume && volume->contains("corrupt_ranges")) session.exit = Exit::error;
  return show(session, volume, [](const json& answer, const Style&) {
    if (const std::string corrupt = render_corrupt_ranges(answer); !corrupt.empty())
      return "any ranges that were lost with a device now read as zeroes, but corrupt pages remain:\n" + corrupt;
    if (is_set(answer, "had_no_loss")) {
      return fmt::format("volume {} has no loss to accept; if its reads fail, see cairn health\n",
                         text_of(answer, "name"));
    }
    return fmt::format(
        "the lost ranges of volume {} now read as zeroes; check its file system\n"
        "Schedules keep its last backup from before the loss, if any; see cairn backup list\n",
        text_of(answer, "name"));
  });
}

}  // namespace

std::string render_volumes(const json& answer, const Style& style) {
  Table table({"VOLUME", right("SIZE"), right("SNAPSHOTS"), "TARGET", "POOL", "CREATED", "FROM"});
  for (const auto& volume : list_of(answer, "volumes")) {
    table.add({{text_of(volume, "name"), Tone::strong},
               format_size(number_of(volume, "bytes")),
               std::to_string(number_of(volume, "snapshots")),
               targets_of(volume),
               text_of(volume, "pool"),
               created_of(volume),
               text_of(volume, "source")});
  }
  return table.render_or("no volumes; create one with: cairn volume create NAME 10GiB\n", style);
}

std::string render_volume(const json& answer, const Style& style) {
  std::string out =
      fmt::format("volume     {}\nsize       {}, blocks of {} bytes\n", style(Tone::strong, text_of(answer, "name")),
                  format_size(number_of(answer, "bytes")), number_of(answer, "block_bytes"));
  if (const auto note = note_of_rounding(answer); !note.empty()) out += "           " + note;
  if (answer.contains("mapped_bytes")) {
    out += fmt::format("written    {}\n", format_size(number_of(answer, "mapped_bytes")));
  }
  if (const auto pool = text_of(answer, "pool"); !pool.empty()) out += fmt::format("pool       {}\n", pool);
  if (answer.contains("width")) out += fmt::format("width      {}\n", describe_width(answer));
  if (const auto source = text_of(answer, "source"); !source.empty()) out += fmt::format("clone of   {}\n", source);
  if (is_set(answer, "may_have_lost")) {
    out += fmt::format(
        "lost       some ranges may have been on a lost device, and can't be read or written.\n"
        "           After a recovery, they may instead hold older data; see cairn volume salvage.\n"
        "           To accept that, with zeroes for what is unreadable: cairn volume accept-loss {}\n",
        text_of(answer, "name"));
  }
  out += fmt::format("snapshots  {}\ntarget     {}\ncreated    {}\n", number_of(answer, "snapshots"),
                     targets_of(answer), created_of(answer));
  for (const auto& target : list_of(answer, "targets")) {
    if (!target.contains("preferred_gateway")) continue;
    const json& gateway = part_of(target, "preferred_gateway");
    out += fmt::format("preferred  gateway {} for target {}{}\n", number_of(gateway, "number"), text_of(target, "name"),
                       is_set(gateway, "is_leader") ? " (its node leads the volume)" : "");
  }
  if (const auto limits = limits_of(answer); !limits.empty()) out += fmt::format("limits     {}\n", limits);
  out += render_labels(answer, 11);
  if (answer.contains("connected") && list_of(answer, "connected").empty() && !is_set(answer, "connected_incomplete"))
    out += "connected  no hosts\n";
  return out + render_connected(answer, "connected  ") + activity_since_start(answer);
}

void add_volume_commands(CLI::App& app, Action& chosen) {
  const Noun noun(app, chosen, "volume", "/v1/volumes", "the volume's name",
                  "manage block volumes, served over NVMe-oF and iSCSI",
                  "Examples:\n"
                  "  cairn volume create vm1 20GiB         create a volume and print how to connect\n"
                  "  cairn volume import vm2 disk.qcow2    create a volume from a disk image\n"
                  "  cairn volume show vm1                 show its space usage and how to connect\n"
                  "  cairn volume resize vm1 40GiB         resize it online\n"
                  "  cairn volume stats --watch            watch the I/O of all volumes\n\n"
                  "Snapshots and clones: cairn snapshot --help. Host access: cairn target --help.");
  add_create(noun.app(), chosen);

  noun.add("list", "list all volumes", noun.list(&render_volumes));

  // Options are written by the parser after this function has returned, so their values live with the callbacks.
  const auto size = std::make_shared<std::string>();
  const auto force = std::make_shared<bool>(false);

  noun.add_named("show", "show a volume, its space usage and how to connect",
                 [noun](Session& s) { return show_with_connection(s, s.client.get(noun.path())); });

  auto* resized = noun.add_named("resize", "change a volume's size while it is in use",
                                 [noun, size, force](Session& s) { return resize(s, noun.name(), *size, *force); });
  resized->add_option("size", *size, "the new size, such as 40GiB")->required()->type_name("SIZE");
  resized->add_flag("--shrink", *force, "allow shrinking; data beyond the new size is lost");
  resized->footer("Hosts detect the new size automatically. Then grow the file system with resize2fs or xfs_growfs.");

  auto* widen = noun.add_named("widen", "spread a volume over more groups while it is in use",
                               noun.post("/update", &render_widened));
  add_member_option(*widen, "width", noun.body(), "width", "the new number of groups")->required()->type_name("N");
  widen->footer("A width can only grow. A volume shares it with its source and its clones.");

  auto* renamed = noun.add_named("rename", "rename a volume; connected hosts are not affected",
                                 noun.post("/rename", saying("renamed the volume to {}", "name")));
  add_member_option(*renamed, "new-name", noun.body(), "name", "the new name")->required()->type_name("NEW-NAME");

  auto* accepted = noun.add_named("accept-loss", "make the ranges that were lost with a device read as zeroes",
                                  [noun](Session& s) { return accept_volume_loss(s, noun.name()); });
  accepted->footer(
      "This also applies to the volume's snapshots and clones. If you have a backup, remove the volume and restore it "
      "instead.\nCorrupt pages are not changed: they are listed with what to do, and the exit code is 1.");

  auto* removed = noun.add_named("remove", "remove a volume and all its data; clones of it are not affected",
                                 [noun, force](Session& s) { return remove_volume(s, noun.name(), *force); });
  removed->add_flag("--snapshots", *force, "also remove its snapshots");

  add_volume_salvage_command(noun.app(), chosen);
  add_activity_commands(noun.app(), chosen);
  add_image_commands(noun.app(), chosen);
}

}  // namespace cairn::cli
