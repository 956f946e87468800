#include "cli/volumes/image_access.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <cstdio>

#include "base/decimal.h"
#include "base/internal_labels.h"
#include "base/rng.h"
#include "base/time.h"
#include "base/typed_text.h"
#include "cli/commands.h"
#include "cli/host_secret.h"

namespace cairn::cli {
namespace {

constexpr const char* kImageCopyHost = "iqn.2026-12.io.cairn:image-copy";
// qemu-img connects well within this time, so a target without a session has then been abandoned.
constexpr int64_t kAbandonedAfterSeconds = 600;

int64_t unix_seconds() { return SystemWallClock().unix_ns() / 1'000'000'000; }

}  // namespace

ImageAccess::~ImageAccess() {
  if (!name_.empty()) remove(name_);
}

void ImageAccess::remove(const std::string& name) {
  // The target goes last, since its label is what the next command finds.
  for (const std::string& path : {volume_path(name) + "?snapshots=true", "/v1/targets/" + name}) {
    const auto removed = client_.remove(path);
    if (removed || removed.error().exit == Exit::not_found) continue;
    // fmt::print would throw once the terminal has hung up.
    std::fputs(fmt::format("warning: can't remove the temporary target {0} and any volume {0}: {1}\n", name,
                           removed.error().message)
                   .c_str(),
               stderr);
    return;
  }
}

void ImageAccess::remove_abandoned() {
  const json targets = client_.get(fmt::format("/v1/targets?label={}", kImageCopyLabel)).value_or(json::object());
  for (const json& listed : list_of(targets, "targets")) {
    const std::string name = text_of(listed, "name");
    const auto created = parse_decimal<int64_t>(text_of(part_of(listed, "labels"), kImageCopyLabel));
    if (!created || !name.contains(kImageCopyInfix) || unix_seconds() - *created < kAbandonedAfterSeconds) continue;
    const auto target = client_.get("/v1/targets/" + name);
    if (target && list_of(*target, "connected").empty() && !is_set(*target, "connected_incomplete")) remove(name);
  }
}

std::expected<void, Failure> ImageAccess::create_target(const std::string& volume) {
  remove_abandoned();
  // It begins like the volume's name, so that it is in the scope of a token that may use the volume.
  std::string name = lower_case(volume.substr(0, 48));
  std::ranges::replace_if(
      name, [](char c) { return std::isalnum(static_cast<unsigned char>(c)) == 0 && c != '.'; }, '-');
  name += fmt::format("{}{:08x}", kImageCopyInfix, static_cast<uint32_t>(SystemRng().next()));
  const json labels = {{kImageCopyLabel, std::to_string(unix_seconds())}};
  TRY(client_.post("/v1/targets", {{"name", name}, {"closed", true}, {"labels", labels}}));
  name_ = std::move(name);
  return {};
}

std::expected<IscsiDisk, Failure> ImageAccess::attach(const std::string& volume, const HostAndPort& portal) {
  SystemRng rng;
  const std::string secret = new_host_secret(kImageCopyHost, rng);
  const std::string path = "/v1/targets/" + name_;
  auto target = client_.post(path + "/admit", {{"host", kImageCopyHost}, {"secret", secret}});
  if (target) target = client_.post(path + "/attach", {{"volume", volume}, {"number", 1}});
  if (!target) return target.error();
  return IscsiDisk{portal.to_string(), text_of(*target, "iqn"), kImageCopyHost, secret};
}

std::expected<IscsiDisk, Failure> ImageAccess::open_volume(const std::string& volume, const HostAndPort& portal) {
  TRY(create_target(volume));
  return attach(volume, portal);
}

std::expected<IscsiDisk, Failure> ImageAccess::open_clone(const std::string& source, const HostAndPort& portal) {
  const size_t at = source.find('@');
  TRY(create_target(source.substr(0, at)));
  const char* member = at == std::string::npos ? "clone_of" : "source";
  const json labels = {{kImageCopyLabel, std::to_string(unix_seconds())}};
  TRY(client_.post("/v1/volumes", {{"name", name_}, {member, source}, {"target", nullptr}, {"labels", labels}}));
  return attach(name_, portal);
}

}  // namespace cairn::cli
