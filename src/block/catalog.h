// Catalog: all records of the block layer, and what is found through them. CatalogCommitter has the only one,
// and changes it record by record; nothing here but load() and difference() takes longer the more volumes there are.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "block/catalog/records.h"
#include "client/client.h"
#include "reactor/task.h"

namespace cairn::block {

// What becomes of some records, by their keys. None: there was or will be no such record.
struct RecordChange {
  std::optional<Record> before{};
  std::optional<Record> after{};
};
using CatalogChange = std::map<std::string, RecordChange>;

class Catalog {
 public:
  // To be read; what follows from them is kept right by put() and erase().
  std::map<std::string, VolumeRecord, std::less<>> volumes{};           // by name
  std::map<std::pair<Id128, std::string>, SnapshotRecord> snapshots{};  // by volume and name
  std::map<LayerId, LayerRecord> layers{};
  std::map<std::string, TargetRecord, std::less<>> targets{};  // by name
  std::map<Id128, ReservationRecord> reservations{};           // by volume

  bool operator==(const Catalog&) const = default;

  // In place of the one with the same key, which is returned. A snapshot's volume is there before it, and goes after
  // it.
  std::optional<Record> put(Record record);
  void erase(const Record& record);
  void apply(const CatalogChange& change);

  // Null: none.
  const VolumeRecord* find(Id128 volume) const;
  std::vector<const SnapshotRecord*> snapshots_of(Id128 volume) const;
  // Where the volume is served: names of targets, and its number there.
  std::vector<std::pair<std::string, uint32_t>> places_of(Id128 volume) const;
  // The layer and its ancestors, nearest first.
  std::vector<LayerRecord> chain(LayerId layer) const;
  std::vector<LayerId> children_of(LayerId layer) const;
  // Volumes that see what is in the layer.
  std::set<Id128> readers_of(LayerId layer) const;
  bool has_writer(LayerId layer) const;
  uint32_t next_layer(uint64_t family) const;
  bool is_last_of_family(LayerId layer) const;
  // Layers that neither a volume nor a snapshot refers to.
  const std::set<LayerId>& unwanted_layers() const { return unwanted_; }
  struct WindowUse {
    std::multiset<uint32_t> widths;  // one for each volume; never empty
    uint64_t chunks = 0;             // provisioned

    uint32_t width() const { return *widths.rbegin(); }
    bool operator==(const WindowUse&) const = default;
  };
  using Windows = std::map<std::pair<control::PoolId, engine::Window>, WindowUse>;
  // Those of the narrow volumes.
  const Windows& windows() const { return windows_; }
  // Volumes for which a change that led here makes a difference, also those that are gone.
  std::set<Id128> volumes_in(const CatalogChange& change) const;

  // The names of targets that are others now, or have a volume of another name or size.
  std::set<std::string> targets_in(const CatalogChange& change) const;

  // What others have written to the system group. Errors: the client's, corrupt, unsupported.
  static Task<Result<Catalog>> load(client::Client& client, client::CallContext context);

 private:
  struct LayerUse {
    std::set<uint32_t> children;
    std::set<Id128> writers;  // volumes
    uint32_t snapshots = 0;

    bool operator==(const LayerUse&) const = default;
  };

  template <typename Map>
  std::optional<Record> replace(Map& map, const typename Map::key_type& key,
                                std::optional<typename Map::mapped_type> next);
  // What follows from a record that has changed. Null: there was or is none.
  void follow(const VolumeRecord* before, const VolumeRecord* after);
  void follow(const SnapshotRecord* before, const SnapshotRecord* after);
  void follow(const LayerRecord* before, const LayerRecord* after);
  void follow(const TargetRecord* before, const TargetRecord* after);
  void follow(const ReservationRecord* /*before*/, const ReservationRecord* /*after*/) {}
  // Its use or its record has changed.
  void weigh(LayerId layer);

  std::map<Id128, std::string> names_;                        // of volumes
  std::map<std::pair<Id128, std::string>, uint32_t> places_;  // volumes' numbers in targets
  std::map<LayerId, LayerUse> uses_;
  std::set<LayerId> unwanted_;
  Windows windows_;
};

CatalogChange difference(const Catalog& from, const Catalog& to);
// Makes the change in the store, with the condition that nobody else has changed these records.
kv::Batch batch_of(const CatalogChange& change);

}  // namespace cairn::block
