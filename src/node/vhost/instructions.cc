#include "node/vhost/instructions.h"

#include <fmt/format.h>

#include <array>
#include <map>
#include <nlohmann/json.hpp>
#include <string_view>

#include "base/units.h"
#include "gateway/vhost/virtio.h"

namespace cairn::node {
namespace {

constexpr const char* kLibvirtMemory = "<memoryBacking><source type='memfd'/><access mode='shared'/></memoryBacking>";

std::string with_escapes(std::string_view text, const std::map<char, std::string_view>& escapes) {
  std::string out;
  for (const char& one : text) out += escapes.contains(one) ? escapes.at(one) : std::string_view(&one, 1);
  return out;
}

std::string as_shell_word(const std::string& text) {
  constexpr const char* kPlain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.,/=";
  if (text.find_first_not_of(kPlain) == std::string::npos) return text;
  return "'" + with_escapes(text, {{'\'', "'\\''"}}) + "'";
}

// QEMU 9.2 has added reconnect-ms, and 10.2 has removed reconnect. No spelling suits all versions.
bool has_reconnect_ms(const ServedVolume& served) { return served.qemu >= QemuVersion{9, 2}; }

std::array<std::string, 4> qemu_arguments(const ServedVolume& served) {
  const std::string id = "cairn-" + served.info.id.to_string().substr(0, 8);
  const char* reconnect = has_reconnect_ms(served) ? "reconnect-ms=1000" : "reconnect=1";
  return {"-chardev", fmt::format("socket,id={},{},path={}", id, reconnect, with_escapes(served.socket, {{',', ",,"}})),
          "-device", "vhost-user-blk-pci,chardev=" + id};
}

std::string libvirt_disk(const ServedVolume& served) {
  return fmt::format(
      "<disk type='vhostuser' device='disk'>\n"
      "  <driver name='qemu' type='raw'/>\n"
      "  <source type='unix' path='{}'><reconnect enabled='yes' timeout='1'/></source>\n"
      "  <target dev='vdb' bus='virtio'/>\n"
      "</disk>",
      with_escapes(served.socket, {{'&', "&amp;"}, {'<', "&lt;"}, {'>', "&gt;"}, {'\'', "&apos;"}}));
}

}  // namespace

std::string instructions_as_text(const ServedVolume& served) {
  const std::array<std::string, 4> qemu = qemu_arguments(served);
  return fmt::format(
      "serving volume {} ({}{}) at {}\n\n"
      "QEMU {} (for others, pass --qemu-version), with the guest's memory size in place of 4G:\n"
      "  -m 4G -object memory-backend-memfd,id=ram,size=4G,share=on -machine memory-backend=ram \\\n"
      "  {} {} \\\n  {} {}\n\n"
      "libvirt, in <domain> and in <devices>:\n  {}\n  {}\n",
      served.info.name, format_size(served.info.bytes), served.read_only ? ", read-only" : "", served.socket,
      has_reconnect_ms(served) ? "9.2 or later" : "before 10.2", qemu[0], as_shell_word(qemu[1]), qemu[2], qemu[3],
      kLibvirtMemory, with_escapes(libvirt_disk(served), {{'\n', "\n  "}}));
}

std::string instructions_as_json(const ServedVolume& served) {
  const nlohmann::json answer = {{"name", served.info.name},
                                 {"bytes", served.info.bytes},
                                 {"block_bytes", served.info.block_bytes},
                                 {"serial", served.info.id.to_string().substr(0, vhost::kSerialBytes)},
                                 {"read_only", served.read_only},
                                 {"socket", served.socket},
                                 {"qemu_arguments", qemu_arguments(served)},
                                 {"libvirt_memory", kLibvirtMemory},
                                 {"libvirt_disk", libvirt_disk(served)}};
  return answer.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n";
}

}  // namespace cairn::node
