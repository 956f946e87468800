#include "block/catalog.h"

#include <algorithm>
#include <ranges>

#include "client/pagers.h"
#include "engine/geometry.h"

namespace cairn::block {
namespace {

// Where a record stands.
auto& map_of(Catalog& catalog, const VolumeRecord& /*one*/) { return catalog.volumes; }
auto& map_of(Catalog& catalog, const SnapshotRecord& /*one*/) { return catalog.snapshots; }
auto& map_of(Catalog& catalog, const LayerRecord& /*one*/) { return catalog.layers; }
auto& map_of(Catalog& catalog, const TargetRecord& /*one*/) { return catalog.targets; }
auto& map_of(Catalog& catalog, const ReservationRecord& /*one*/) { return catalog.reservations; }
std::string place_of(const VolumeRecord& volume) { return volume.name; }
std::pair<Id128, std::string> place_of(const SnapshotRecord& snapshot) { return {snapshot.volume, snapshot.name}; }
LayerId place_of(const LayerRecord& layer) { return layer.id; }
std::string place_of(const TargetRecord& target) { return target.name; }
Id128 place_of(const ReservationRecord& reservation) { return reservation.volume; }

Result<void> check(const Catalog& catalog) {
  for (const auto& [name, volume] : catalog.volumes) {
    if (!catalog.layers.contains(volume.layer))
      return Error(Errc::corrupt, "the data layer of volume " + name + " is missing from the catalog");
  }
  for (const auto& [key, snapshot] : catalog.snapshots) {
    const VolumeRecord* volume = catalog.find(snapshot.volume);
    if (volume == nullptr || !catalog.layers.contains({volume->layer.family, snapshot.layer})) {
      return Error(Errc::corrupt, "the data layer of snapshot " + snapshot.name + " is missing from the catalog");
    }
  }
  for (const auto& [id, layer] : catalog.layers) {
    if (layer.parent != 0 && !catalog.layers.contains({id.family, layer.parent})) {
      return Error(Errc::corrupt, "the parent of a volume layer is missing from the catalog");
    }
  }
  return {};
}

template <typename Map>
void add_difference(CatalogChange& change, const Map& from, const Map& to) {
  for (const auto& [place, record] : from) {
    const auto now = to.find(place);
    if (now == to.end()) {
      change.emplace(record.key(), RecordChange{.before = record});
    } else if (now->second != record) {
      change.emplace(record.key(), RecordChange{.before = record, .after = now->second});
    }
  }
  for (const auto& [place, record] : to) {
    if (!from.contains(place)) change.emplace(record.key(), RecordChange{.after = record});
  }
}

uint64_t provisioned_chunks(const VolumeRecord& volume) {
  return (volume.bytes + engine::kChunkBytes - 1) / engine::kChunkBytes;
}

}  // namespace

std::optional<Record> Catalog::put(Record record) {
  return std::visit(
      [this](auto& one) {
        auto& map = map_of(*this, one);
        const auto place = place_of(one);
        return replace(map, place, std::optional(std::move(one)));
      },
      record);
}

void Catalog::erase(const Record& record) {
  std::visit([this](const auto& one) { (void)replace(map_of(*this, one), place_of(one), std::nullopt); }, record);
}

void Catalog::apply(const CatalogChange& change) {
  // The keys' order has snapshots before volumes.
  for (const auto& [key, record] : change) {
    if (!record.after) erase(*record.before);
  }
  for (const auto& [key, record] : std::views::reverse(change)) {
    if (record.after) put(*record.after);
  }
}

template <typename Map>
std::optional<Record> Catalog::replace(Map& map, const typename Map::key_type& key,
                                       std::optional<typename Map::mapped_type> next) {
  std::optional<typename Map::mapped_type> before;
  const auto at = map.find(key);
  if (at != map.end()) before = std::move(at->second);
  const typename Map::mapped_type* after = nullptr;
  if (next) {
    after = &map.insert_or_assign(key, *std::move(next)).first->second;
  } else if (at != map.end()) {
    map.erase(at);
  }
  follow(before ? &*before : nullptr, after);
  return before;
}

void Catalog::follow(const VolumeRecord* before, const VolumeRecord* after) {
  if (before != nullptr) {
    names_.erase(before->id);
    uses_[before->layer].writers.erase(before->id);
    weigh(before->layer);
    if (const auto window = before->layer.window()) {
      const auto use = windows_.find({before->layer.pool(), *window});
      use->second.widths.erase(use->second.widths.find(before->width));
      use->second.chunks -= provisioned_chunks(*before);
      if (use->second.widths.empty()) windows_.erase(use);
    }
  }
  if (after != nullptr) {
    names_[after->id] = after->name;
    uses_[after->layer].writers.insert(after->id);
    weigh(after->layer);
    if (const auto window = after->layer.window()) {
      WindowUse& use = windows_[{after->layer.pool(), *window}];
      use.widths.insert(after->width);
      use.chunks += provisioned_chunks(*after);
    }
  }
}

void Catalog::follow(const SnapshotRecord* before, const SnapshotRecord* after) {
  const VolumeRecord* volume = find((before != nullptr ? before : after)->volume);
  if (volume == nullptr) return;  // load() finds that out
  if (before != nullptr) {
    const LayerId layer{volume->layer.family, before->layer};
    --uses_[layer].snapshots;
    weigh(layer);
  }
  if (after != nullptr) {
    const LayerId layer{volume->layer.family, after->layer};
    ++uses_[layer].snapshots;
    weigh(layer);
  }
}

void Catalog::follow(const LayerRecord* before, const LayerRecord* after) {
  if (before != nullptr && before->parent != 0) {
    const LayerId parent{before->id.family, before->parent};
    uses_[parent].children.erase(before->id.number);
    weigh(parent);
  }
  if (after != nullptr && after->parent != 0)
    uses_[{after->id.family, after->parent}].children.insert(after->id.number);
  weigh((before != nullptr ? before : after)->id);
}

void Catalog::follow(const TargetRecord* before, const TargetRecord* after) {
  // Most members stay.
  const auto has = [](const TargetRecord* target, const auto& member) {
    if (target == nullptr) return false;
    const auto at = target->members.find(member.first);
    return at != target->members.end() && at->second == member.second;
  };
  if (before != nullptr) {
    for (const auto& member : before->members) {
      if (!has(after, member)) places_.erase({member.second, before->name});
    }
  }
  if (after != nullptr) {
    for (const auto& member : after->members) {
      if (!has(before, member)) places_[{member.second, after->name}] = member.first;
    }
  }
}

void Catalog::weigh(LayerId layer) {
  const auto use = uses_.find(layer);
  const bool is_wanted = use != uses_.end() && (!use->second.writers.empty() || use->second.snapshots > 0);
  if (is_wanted || !layers.contains(layer)) {
    unwanted_.erase(layer);
  } else {
    unwanted_.insert(layer);
  }
  if (use != uses_.end() && !is_wanted && use->second.children.empty()) uses_.erase(use);
}

const VolumeRecord* Catalog::find(Id128 volume) const {
  const auto name = names_.find(volume);
  return name == names_.end() ? nullptr : &volumes.find(name->second)->second;
}

std::vector<const SnapshotRecord*> Catalog::snapshots_of(Id128 volume) const {
  std::vector<const SnapshotRecord*> found;
  for (auto at = snapshots.lower_bound({volume, {}}); at != snapshots.end() && at->first.first == volume; ++at) {
    found.push_back(&at->second);
  }
  return found;
}

std::vector<std::pair<std::string, uint32_t>> Catalog::places_of(Id128 volume) const {
  std::vector<std::pair<std::string, uint32_t>> found;
  for (auto at = places_.lower_bound({volume, {}}); at != places_.end() && at->first.first == volume; ++at) {
    found.emplace_back(at->first.second, at->second);
  }
  return found;
}

std::vector<LayerRecord> Catalog::chain(LayerId layer) const {
  std::vector<LayerRecord> found;
  for (; layer.number != 0; layer.number = found.back().parent) found.push_back(layers.at(layer));
  return found;
}

std::vector<LayerId> Catalog::children_of(LayerId layer) const {
  std::vector<LayerId> found;
  const auto use = uses_.find(layer);
  if (use == uses_.end()) return found;
  for (const uint32_t child : use->second.children) found.push_back({layer.family, child});
  return found;
}

std::set<Id128> Catalog::readers_of(LayerId layer) const {
  std::set<Id128> found;
  std::vector<LayerId> left{layer};
  while (!left.empty()) {
    const LayerId next = left.back();
    left.pop_back();
    if (const auto use = uses_.find(next); use != uses_.end())
      found.insert(use->second.writers.begin(), use->second.writers.end());
    for (const LayerId child : children_of(next)) left.push_back(child);
  }
  return found;
}

bool Catalog::has_writer(LayerId layer) const {
  const auto use = uses_.find(layer);
  return use != uses_.end() && !use->second.writers.empty();
}

uint32_t Catalog::next_layer(uint64_t family) const {
  const auto after = layers.lower_bound({family + 1, 0});
  return after == layers.begin() || std::prev(after)->first.family != family ? 1 : std::prev(after)->first.number + 1;
}

bool Catalog::is_last_of_family(LayerId layer) const {
  const auto first = layers.lower_bound({layer.family, 0});
  return first != layers.end() && first->first == layer && next_layer(layer.family) == layer.number + 1;
}

std::set<Id128> Catalog::volumes_in(const CatalogChange& change) const {
  std::set<Id128> found;
  for (const auto& [key, record] : change) {
    for (const auto* side : {&record.before, &record.after}) {
      if (const auto* volume = get_if<VolumeRecord>(*side)) found.insert(volume->id);
      if (const auto* reservation = get_if<ReservationRecord>(*side)) found.insert(reservation->volume);
    }
    // A layer that is new or gone makes a difference only with the record of a volume.
    if (const auto* layer = get_if<LayerRecord>(record.after); layer != nullptr && record.before) {
      found.merge(readers_of(layer->id));
    }
  }
  return found;
}

std::set<std::string> Catalog::targets_in(const CatalogChange& change) const {
  std::set<std::string> found;
  for (const auto& [key, record] : change) {
    for (const auto* side : {&record.before, &record.after}) {
      if (const auto* target = get_if<TargetRecord>(*side)) found.insert(target->name);
    }
    const auto* volume = get_if<VolumeRecord>(record.after);
    if (volume == nullptr) continue;
    const auto* before = get_if<VolumeRecord>(record.before);
    if (before != nullptr && before->bytes == volume->bytes) continue;
    for (const auto& [target, number] : places_of(volume->id)) found.insert(target);
  }
  return found;
}

Task<Result<Catalog>> Catalog::load(client::Client& client, client::CallContext context) {
  CatalogChange stored;
  client::KeyPager pages(client, client.system_group(), {.begin = "v", .end = "w"});
  while (pages.more()) {
    CO_TRY(const auto items, co_await pages.next(context));
    for (const auto& [key, value] : items) {
      CO_TRY(Record record, decode_record(key, value));
      stored[key].after = std::move(record);
    }
  }
  Catalog catalog;
  catalog.apply(stored);
  CO_TRY(check(catalog));
  co_return catalog;
}

CatalogChange difference(const Catalog& from, const Catalog& to) {
  CatalogChange change;
  add_difference(change, from.volumes, to.volumes);
  add_difference(change, from.snapshots, to.snapshots);
  add_difference(change, from.layers, to.layers);
  add_difference(change, from.targets, to.targets);
  add_difference(change, from.reservations, to.reservations);
  return change;
}

kv::Batch batch_of(const CatalogChange& change) {
  using Kind = kv::Condition::Kind;
  kv::Batch batch;
  for (const auto& [key, record] : change) {
    if (record.before) {
      batch.conditions.push_back({.key = key, .kind = Kind::equals, .value = encode(*record.before)});
    } else {
      batch.conditions.push_back({.key = key, .kind = Kind::absent});
    }
    batch.mutations.push_back({key, record.after ? std::optional(encode(*record.after)) : std::nullopt});
  }
  return batch;
}

}  // namespace cairn::block
