#include <algorithm>
#include <bit>
#include <string_view>

#include "base/version.h"
#include "gateway/nvmf/command.h"
#include "gateway/nvmf/identify_pages.h"
#include "gateway/nvmf/subsystem.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

uint16_t ana_group_of(const ControllerView& controller, const block::Volume& volume) {
  const uint16_t id = controller.paths->current_group(volume);
  const bool all_fit = block::Paths::kGroups + controller.paths->gateways().size() <= kMaxAnaGroups;
  return all_fit || ana_groups(controller).contains(id) ? id : block::Paths::group_of(volume.info().id);
}

using block::Volume;

constexpr size_t kPageBytes = 4096;
// What the engine changes wholly or not at all, and what it writes and gives back at least.
constexpr uint32_t kAtomicBytes = 4096;
// What it writes once; less goes through the journal first. Hosts take NOWS for the size to aim at, not the least.
constexpr uint32_t kOptimalWrite = 64 * 1024;

// "Blocks, less one" as many fields have it.
uint16_t blocks_less_one(uint32_t bytes, uint32_t block_bytes) {
  return static_cast<uint16_t>(bytes / block_bytes - 1);
}

IdentifyResult controller_page(const ControllerView& controller, const IdentifyRequest& /*request*/) {
  const Limits& limits = *controller.limits;
  IdentifyController page{};
  // The same for all controllers of a subsystem; hosts take controllers for paths to one disk by it.
  const std::string serial = controller.target == nullptr ? "discovery" : controller.target->id.to_string();
  set_text(page.serial_number, serial, ' ');
  set_text(page.model_number, "Cairn", ' ');
  set_text(page.firmware_revision, kVersion, ' ');
  page.cntlid = controller.id;
  page.version = kNvmeVersion;
  page.controller_type = controller.discovery ? 2 : 1;
  page.retry_delay[0] = 10;
  page.log_page_attributes = 0x04;  // offsets
  page.event_request_limit = kEventRequests;
  page.abort_limit = kAborts;
  page.keep_alive_granularity = 10;
  page.max_commands = limits.queue_entries;
  page.sgls = 0x00100001;                                                     // supported, and offsets in the capsule
  if (controller.transport == Transport::rdma) page.sgls = page.sgls | 0x04;  // keyed ones
  page.mdts = static_cast<uint8_t>(std::bit_width(Volume::kMaxTransfer / kPageBytes) - 1);
  set_text(page.subsystem_nqn, controller.nqn, '\0');
  page.max_sgl_descriptors = 1;
  if (controller.discovery) {
    page.oaes = 0x80000000;
    return {status::success, to_bytes(page)};
  }
  page.cmic = 0x0b;                  // several ports, several controllers, asymmetric access
  page.oaes = 1U << 8 | 1U << 11;    // namespaces and asymmetric access change
  page.ctratt = 1;                   // host identifiers of 16 bytes
  page.log_page_attributes |= 0x02;  // effects of commands
  page.firmware_updates = 0x03;      // one slot, read-only
  page.ana_transition_seconds = 10;
  page.ana_capabilities = 0x17;  // optimized, non-optimized, inaccessible, change; a namespace may change its group
  page.ana_group_max = block::Paths::kLastGroup;
  page.ana_groups = kMaxAnaGroups;
  page.sqes = 0x66;
  page.cqes = 0x44;
  page.namespaces = kHighestNamespace;
  page.max_namespaces = kMaxNamespaces;
  page.oncs = 0x00ad;  // compare, dataset management, write zeroes, reservations, verify
  page.fuses = 1;
  page.volatile_cache = 0x06;  // none, and Flush may name all namespaces
  page.io_capsule_units =
      static_cast<uint32_t>((sizeof(Command) + limits.capsule_data_over(controller.transport)) / 16);
  page.io_response_units = 1;
  page.optional_fabrics_commands = 1;  // Disconnect
  return {status::success, to_bytes(page)};
}

const Volume* find_volume(const ControllerView& controller, uint32_t nsid) {
  if (controller.target == nullptr) return nullptr;
  const auto at = controller.target->volumes.find(nsid);
  return at == controller.target->volumes.end() ? nullptr : at->second.get();
}

// An inactive namespace is all zeroes, an invalid ID is an error. So is FFFFFFFFh: the namespaces' block sizes differ,
// so there is nothing that all have in common.
IdentifyResult without_volume(uint32_t nsid) {
  if (nsid == 0 || nsid > kHighestNamespace) return {status::invalid_namespace, {}};
  return {status::success, Page(kPageBytes)};
}

std::array<uint8_t, 8> eui64_of(const Id128& id) {
  std::array<uint8_t, 8> half{};
  for (size_t i = 0; i < half.size(); ++i) half[i] = id.bytes[i] ^ id.bytes[i + 8];
  return half;
}

IdentifyResult namespace_page(const ControllerView& controller, const IdentifyRequest& request) {
  IdentifyNamespace page{};
  const Volume* volume = find_volume(controller, request.nsid);
  if (volume == nullptr) return without_volume(request.nsid);
  const block::VolumeInfo& info = volume->info();
  page.size = page.capacity = page.used = info.blocks();
  page.features = 0x01 | 0x02 | 0x10;  // thin, atomic units of its own, optimal sizes
  page.nmic = 1;
  page.reservations = 0xff;  // all types, also through a loss of power, and "ignore existing key" as of 1.3
  page.deallocation = 0x09;  // reads as zeroes, also by Write Zeroes
  page.nawun = page.nawupf = page.nacwu = page.nabsn = page.nabspf = blocks_less_one(kAtomicBytes, info.block_bytes);
  page.optimal_boundary = static_cast<uint16_t>(Volume::kAtomicBoundary / info.block_bytes);
  for (size_t i = 0; i < sizeof info.bytes; ++i) page.capacity_bytes[i] = static_cast<uint8_t>(info.bytes >> 8 * i);
  page.write_granularity = page.write_alignment = page.deallocate_granularity = page.deallocate_alignment =
      blocks_less_one(kAtomicBytes, info.block_bytes);
  page.optimal_write = blocks_less_one(kOptimalWrite, info.block_bytes);
  page.ana_group = ana_group_of(controller, *volume);
  page.attributes = info.read_only ? 1 : 0;
  set_bytes(page.nguid, info.id);
  set_bytes(page.eui64, eui64_of(info.id));
  page.format_table[0].block_shift = static_cast<uint8_t>(std::countr_zero(info.block_bytes));
  return {status::success, to_bytes(page)};
}

IdentifyResult namespace_list(const ControllerView& controller, const IdentifyRequest& request) {
  if (request.nsid >= kAllNamespaces - 1) return {status::invalid_namespace, {}};
  Page list;
  if (controller.target != nullptr) {
    const auto& volumes = controller.target->volumes;
    for (auto at = volumes.upper_bound(request.nsid); at != volumes.end() && list.size() < kPageBytes; ++at) {
      append(list, Le32(at->first));
    }
  }
  list.resize(kPageBytes);
  return {status::success, std::move(list)};
}

IdentifyResult descriptors(const ControllerView& controller, const IdentifyRequest& request) {
  const Volume* volume = find_volume(controller, request.nsid);
  if (volume == nullptr) return {status::invalid_namespace, {}};
  Page page;
  const auto add = [&page](uint8_t type, std::span<const uint8_t> id) {
    const uint8_t head[] = {type, static_cast<uint8_t>(id.size()), 0, 0};
    for (const auto part : {std::span<const uint8_t>(head), id}) {
      const auto bytes = std::as_bytes(part);
      page.insert(page.end(), bytes.begin(), bytes.end());
    }
  };
  const Id128& id = volume->info().id;
  const uint8_t nvm_command_set = 0;
  add(1, eui64_of(id));
  add(2, id.bytes);
  add(3, id.bytes);
  add(4, {&nvm_command_set, 1});
  page.resize(kPageBytes);
  return {status::success, std::move(page)};
}

// Limits of Dataset Management, so that one command doesn't take longer than hosts wait.
constexpr uint8_t kMaxDiscardRanges = 32;
constexpr uint32_t kMaxDiscardBlocks = 1U << 24;  // of a range

// Of the NVM command set 1.0, figures 100 (namespace) and 102 (controller). No limits else but MDTS.
IdentifyResult command_set_page(const ControllerView& controller, const IdentifyRequest& request) {
  if (request.command_set != 0) return {status::invalid_field, {}};
  if (request.structure == 0x05 && find_volume(controller, request.nsid) == nullptr) {
    return without_volume(request.nsid);
  }
  Page page(kPageBytes);
  if (request.structure == 0x06) {
    page[3] = std::byte{kMaxDiscardRanges};
    for (size_t i = 0; i < 4; ++i) page[4 + i] = std::byte{static_cast<uint8_t>(kMaxDiscardBlocks >> 8 * i)};
  }
  return {status::success, std::move(page)};
}

IdentifyResult list_of_command_set(const ControllerView& controller, const IdentifyRequest& request) {
  if (request.command_set != 0) return {status::invalid_field, {}};
  return namespace_list(controller, request);
}

// Independent of the command set (NVMe Base 2.0 figure 280).
IdentifyResult independent_page(const ControllerView& controller, const IdentifyRequest& request) {
  const Volume* volume = find_volume(controller, request.nsid);
  if (volume == nullptr) return without_volume(request.nsid);
  Page page(kPageBytes);
  page[1] = std::byte{0x01};  // NMIC
  page[2] = std::byte{0xff};  // RESCAP
  const uint16_t ana_group = ana_group_of(controller, *volume);
  page[4] = static_cast<std::byte>(ana_group & 0xff);
  page[5] = static_cast<std::byte>(ana_group >> 8);
  page[8] = std::byte{volume->info().read_only};
  page[14] = std::byte{0x01};  // ready
  return {status::success, std::move(page)};
}

// Which combinations of command sets there are: the NVM command set alone.
IdentifyResult command_sets(const ControllerView& /*controller*/, const IdentifyRequest& /*request*/) {
  Page page(kPageBytes);
  page[0] = std::byte{0x01};
  return {status::success, std::move(page)};
}

struct Structure {
  uint8_t number;  // CNS
  bool of_discovery;
  IdentifyResult (*make)(const ControllerView&, const IdentifyRequest&);
};
constexpr Structure kStructures[] = {
    {0x00, false, &namespace_page},      {0x01, true, &controller_page},
    {0x02, false, &namespace_list},      {0x03, false, &descriptors},
    {0x05, false, &command_set_page},    {0x06, false, &command_set_page},
    {0x07, false, &list_of_command_set}, {0x08, false, &independent_page},
    {0x10, false, &namespace_list},  // allocated ones: the same
    {0x11, false, &namespace_page},      {0x1c, false, &command_sets},
};

}  // namespace

IdentifyResult identify(const ControllerView& controller, const IdentifyRequest& request) {
  const auto* at = std::ranges::find(kStructures, request.structure, &Structure::number);
  if (at == std::end(kStructures) || (controller.discovery && !at->of_discovery)) {
    return {status::invalid_field, {}};
  }
  return at->make(controller, request);
}

}  // namespace cairn::nvmf
