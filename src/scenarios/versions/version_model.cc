#include "scenarios/versions/version_model.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "client/client.h"

namespace cairn::scenarios {
namespace {

using VersionKind = VersionModel::Entry::Kind;

bool is_refusal(Errc result) { return result != Errc::ok && !client::outcome_unknown(result); }

bool is_older(const VersionModel::Entry& one, const VersionModel::Entry& other) { return one.seen < other.called; }

// The version has existed since before `began`, and nothing has shown yet that it is gone.
bool is_expected(const VersionModel::Entry& version, VersionModel::Tick began) {
  return version.seen < began && version.gone == VersionModel::kNever;
}

// The request may take effect after the version was written.
bool may_follow(const VersionModel::Entry& request, const VersionModel::Entry& version) {
  return &request != &version && request.kind != VersionKind::marker && !request.refused &&
         request.ended > version.called;
}

std::string event_text(std::string_view what, std::string_view key, std::string_view which) {
  return fmt::format("{} {} {}", what, key, which);
}

}  // namespace

void VersionModel::Protection::grant(Tick called, int64_t until) {
  if (lifting == 0 && lifted < called) until_unix_ns = std::max(until_unix_ns, until);
}

void VersionModel::Protection::begin_lifting() {
  ++lifting;
  until_unix_ns = 0;
}

void VersionModel::Protection::end_lifting(Errc result, Tick now) {
  if (client::outcome_unknown(result)) return;
  --lifting;
  lifted = now;
}

std::string VersionModel::name_of(const Entry& version) {
  return fmt::format("{} {} of {} (id {})", version.kind == VersionKind::marker ? "delete marker" : "version",
                     version.number, version.key, version.id ? object::format_version(*version.id) : "unknown");
}

VersionModel::Entry& VersionModel::begin_write(const std::string& key, VersionKind kind) {
  return entries(key).emplace_back(Entry{.kind = kind,
                                         .key = key,
                                         .number = kind == VersionKind::object ? ++objects_ : 0,
                                         .called = now(),
                                         .called_unix_ns = wall_.unix_ns()});
}

void VersionModel::end_write(Entry& write, Errc result, object::VersionId id) {
  if (client::outcome_unknown(result)) return coverage_.hit("versions.outcome_unknown");
  write.ended = now();
  write.refused = result != Errc::ok;
  if (write.refused) {
    check_.that(write.seen == kNever, "{} exists, and its write was refused", name_of(write));
    return;
  }
  write.acknowledged = true;
  if (write.kind == VersionKind::object) confirm(write, id);
  write.id = id;
  if (id == object::kNullVersion) {
    for (Entry& other : entries(write.key)) {
      if (other.id == object::kNullVersion && is_older(other, write)) bury(other);
    }
    coverage_.hit("versions.null_version");
  } else if (write.kind == VersionKind::deletion) {
    Entry& marker = marker_of(write.key, id);
    marker.called = write.called;
    marker.acknowledged = true;
    confirm(marker, id);
    coverage_.hit("versions.marker");
  }
}

void VersionModel::begin_removal(Entry& version, bool bypass_governance) {
  ++version.removals;
  if (bypass_governance) version.governance.begin_lifting();
}

void VersionModel::end_removal(Entry& version, bool bypass_governance, Errc result) {
  if (bypass_governance) version.governance.end_lifting(result, now());
  if (is_refusal(result)) --version.removals;
  if (result == Errc::permission_denied) {
    check_.that(version.may_be_locked, "{} can't be deleted, and it never had a lock", name_of(version));
    coverage_.hit("versions.protected");
  } else if (result == Errc::ok) {
    bury(version);
    coverage_.hit("versions.removed");
  }
}

void VersionModel::grant_locks(Entry& version, const object::Attributes& locks, Tick called) {
  const object::Retention& retention = locks.retention;
  if (retention.mode == object::LockMode::compliance) version.compliance.grant(called, retention.until_unix_ns);
  if (retention.mode == object::LockMode::governance) version.governance.grant(called, retention.until_unix_ns);
  if (locks.legal_hold == true) version.legal_hold.grant(called, INT64_MAX);
}

VersionModel::Entry& VersionModel::marker_of(const std::string& key, object::VersionId id) {
  for (Entry& entry : entries(key)) {
    if (entry.kind == VersionKind::marker && entry.id == id) return entry;
  }
  return entries(key).emplace_back(
      Entry{.kind = VersionKind::marker, .key = key, .id = id, .called = keys_[key].listed});
}

void VersionModel::confirm(Entry& version, object::VersionId id) {
  check_.that(version.id.value_or(id) == id, "{} also has the id {}", name_of(version), object::format_version(id));
  version.id = id;
  if (version.seen != kNever) return;
  version.seen = now();
  grant_locks(version, version.locks, version.called);
}

VersionModel::Entry* VersionModel::sight(Tick began, const object::ObjectInfo& found) {
  if (found.delete_marker && found.version == object::kNullVersion) return nullptr;
  Entry* version = found.delete_marker ? &marker_of(found.key, found.version) : nullptr;
  for (Entry& entry : entries(found.key)) {
    if (entry.kind == VersionKind::object && std::to_string(entry.number) == found.etag) version = &entry;
  }
  if (version == nullptr) {
    check_.fail("{} has the version {}, which nobody wrote", found.key, found.etag);
    return nullptr;
  }
  check_.that(!version->refused, "{} exists, and its write was refused", name_of(*version));
  check_.that(version->gone > began, "{} was deleted, and is back", name_of(*version));
  confirm(*version, found.version);
  return version;
}

void VersionModel::bury(Entry& version) {
  const int64_t until =
      std::max({version.compliance.until_unix_ns, version.governance.until_unix_ns, version.legal_hold.until_unix_ns});
  check_.that(until <= wall_.unix_ns(), "{} is locked, and has been removed", name_of(version));
  version.gone = std::min(version.gone, now());
}

void VersionModel::miss(Entry& version, Tick began, bool excused) {
  if (!is_expected(version, began)) return;
  bury(version);
  check_.that(excused || may_be_gone(version), "{} is gone, and nothing has deleted it", name_of(version));
}

// A noncurrent version's age counts from the beginning of the request that wrote its successor.
bool VersionModel::may_have_expired(const Entry& version) {
  if (!version.key.starts_with(kExpiringPrefix)) return false;
  return std::ranges::any_of(entries(version.key), [&](const Entry& other) {
    const bool counts = may_follow(other, version) || (&other == &version && version.kind == VersionKind::object);
    return counts && other.called_unix_ns + kDay.ns <= wall_.unix_ns();
  });
}

bool VersionModel::may_be_gone(const Entry& version) {
  const auto may_replace = [&](const Entry& other) {
    return may_follow(other, version) && other.id.value_or(object::kNullVersion) == object::kNullVersion;
  };
  return version.removals > 0 || may_have_expired(version) ||
         (version.id == object::kNullVersion && std::ranges::any_of(entries(version.key), may_replace));
}

void VersionModel::see_listing(const std::string& key, Tick began, const std::vector<object::ObjectInfo>& listed) {
  std::vector<const Entry*> found;
  for (const object::ObjectInfo& info : listed) {
    check_.that(info.latest == (&info == &listed.front()), "the listing of {} marks the wrong version as latest", key);
    const Entry* const version = sight(began, info);
    if (version == nullptr) continue;
    for (const Entry* const newer : found) {
      check_.that(newer != version && !is_older(*newer, *version), "{} is listed before {}", name_of(*newer),
                  name_of(*version));
    }
    found.push_back(version);
  }
  for (Entry& version : entries(key)) {
    if (std::ranges::count(found, &version) > 0) continue;
    const bool hid_nothing = version.kind == VersionKind::marker && key.starts_with(kExpiringPrefix) &&
                             std::ranges::none_of(found, [&](const Entry* other) { return is_older(*other, version); });
    miss(version, began, hid_nothing);
  }
  keys_[key].listed = std::max(keys_[key].listed, began);
}

void VersionModel::see_current(const std::string& key, Tick began, const object::ObjectInfo* found) {
  const Entry* const current = found == nullptr ? nullptr : sight(began, *found);
  for (const Entry& version : entries(key)) {
    if (!is_expected(version, began) || may_be_gone(version)) continue;
    if (current != nullptr) {
      check_.that(!is_older(*current, version), "{} is current, and {} is newer", name_of(*current), name_of(version));
    } else if (version.kind == VersionKind::object) {
      const auto may_hide = [&](const Entry& other) {
        return other.kind == VersionKind::deletion && may_follow(other, version);
      };
      check_.that(std::ranges::any_of(entries(key), may_hide), "{} isn't found, and nothing has hidden it",
                  name_of(version));
    }
  }
}

void VersionModel::see_named(Entry& version, Tick began, const object::ObjectInfo* found) {
  if (found == nullptr) return miss(version, began, false);
  check_.that(sight(began, *found) == &version, "a read of {} gives version {}", name_of(version), found->etag);
}

void VersionModel::check_markers() {
  for (const auto& [key, known] : keys_) {
    const auto unacknowledged = [&](VersionKind kind) {
      return std::ranges::count_if(known.entries, [kind](const Entry& entry) {
        return entry.kind == kind && !entry.acknowledged && !entry.refused;
      });
    };
    check_.that(key.starts_with(kExpiringPrefix) ||
                    unacknowledged(VersionKind::marker) <= unacknowledged(VersionKind::deletion),
                "{} has more delete markers than there were deletes", key);
  }
}

void VersionModel::see_events(const std::string& message) {
  const nlohmann::json document = nlohmann::json::parse(message);
  for (const nlohmann::json& record : document.at("Records")) {
    const auto name = record.at("eventName").get<std::string>();
    const nlohmann::json& subject = record.at("s3").at("object");
    const auto key = subject.at("key").get<std::string>();
    if (name.starts_with("ObjectCreated:")) {
      events_.insert(event_text("created", key, subject.at("eTag").get<std::string>()));
    } else {
      events_.insert(event_text(name.ends_with(":Delete") ? "removed" : "marked", key, subject.value("versionId", "")));
    }
    if (name == "LifecycleExpiration:Delete") coverage_.hit("versions.expired");
    if (name == "LifecycleExpiration:DeleteMarkerCreated") coverage_.hit("versions.hidden_by_rule");
  }
}

std::optional<std::string> VersionModel::missing_event() {
  for (const auto& [key, known] : keys_) {
    for (const Entry& version : known.entries) {
      if (version.kind == VersionKind::deletion) continue;
      const object::VersionId id = version.id.value_or(object::kNullVersion);
      std::string written = version.kind == VersionKind::marker
                                ? event_text("marked", key, object::format_version(id))
                                : event_text("created", key, std::to_string(version.number));
      check_.that(!version.refused || !events_.contains(written), "the refused {} has an event", name_of(version));
      if (version.seen != kNever && !events_.contains(written)) return written;
      std::string removed = event_text("removed", key, object::format_version(id));
      if (version.gone != kNever && id != object::kNullVersion && !events_.contains(removed)) return removed;
    }
  }
  return std::nullopt;
}

}  // namespace cairn::scenarios
