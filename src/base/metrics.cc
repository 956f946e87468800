#include "base/metrics.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <map>
#include <optional>

#include "base/assert.h"

namespace cairn {
namespace {

std::string join_labels(std::string_view a, std::string_view b) {
  std::string text(a);
  if (!a.empty() && !b.empty()) text.push_back(',');
  text.append(b);
  return text;
}

std::string braces(const std::string& labels) { return labels.empty() ? "" : "{" + labels + "}"; }

// The values of the dropped labels have no commas.
std::string without_labels(const std::string& labels, const std::vector<std::string_view>& dropped) {
  std::string kept = "," + labels;
  for (const std::string_view name : dropped) {
    const size_t at = kept.find(fmt::format(",{}=\"", name));
    if (at != std::string::npos) kept.erase(at, kept.find(',', at + 1) - at);
  }
  return kept.erase(0, 1);
}

// Of one or more series. Only the fields of their kind are used.
struct Sample {
  std::string labels;
  uint64_t total = 0;  // of a counter, or a histogram's microseconds
  std::optional<int64_t> level{};
  std::array<uint64_t, Histogram::kBuckets> buckets{};

  void add(const Counter& counter) { total += counter.value(); }
  void add(const Gauge& gauge, bool takes_max) {
    level = takes_max ? std::max(level.value_or(INT64_MIN), gauge.value()) : level.value_or(0) + gauge.value();
  }
  void add(const Histogram& histogram) {
    for (int i = 0; i < Histogram::kBuckets; ++i) buckets[static_cast<size_t>(i)] += histogram.count(i);
    total += histogram.sum_us();
  }
};

void expose_histogram(std::string& out, const std::string& name, const std::string& labels, const Sample& h) {
  uint64_t cumulative = 0;
  for (int i = 0; i < Histogram::kBuckets; ++i) {
    cumulative += h.buckets[static_cast<size_t>(i)];
    const std::string bound =
        i + 1 == Histogram::kBuckets ? "+Inf" : fmt::format("{:.9g}", static_cast<double>(uint64_t{1} << i) / 1e6);
    out += fmt::format("{}_bucket{{{}}} {}\n", name, join_labels(labels, "le=\"" + bound + "\""), cumulative);
  }
  out += fmt::format("{}_sum{} {:.6f}\n", name, braces(labels), static_cast<double>(h.total) / 1e6);
  out += fmt::format("{}_count{} {}\n", name, braces(labels), cumulative);
}

}  // namespace

void Histogram::record_us(uint64_t us) {
  const auto bucket = static_cast<int>(std::bit_width(us));
  buckets_[static_cast<size_t>(bucket < kBuckets ? bucket : kBuckets - 1)].add();
  sum_us_.add(us);
}

template <typename Metric>
Metric& Registry::find_or_add(std::deque<Metric>& owner, Kind kind, std::string_view name, std::string_view help,
                              std::string_view labels) {
  for (const Series& series : series_) {
    if (series.name != name) continue;
    ASSERT(series.kind == kind);
    if (series.labels == labels) return *static_cast<Metric*>(series.metric);
  }
  auto& metric = owner.emplace_back();
  series_.push_back({kind, std::string(name), std::string(help), std::string(labels), &metric});
  return metric;
}

Counter& Registry::counter(std::string_view name, std::string_view help, std::string_view labels) {
  return find_or_add(counters_, Kind::counter, name, help, labels);
}

Gauge& Registry::gauge(std::string_view name, std::string_view help, std::string_view labels) {
  return find_or_add(gauges_, Kind::gauge, name, help, labels);
}

Histogram& Registry::histogram(std::string_view name, std::string_view help, std::string_view labels) {
  return find_or_add(histograms_, Kind::histogram, name, help, labels);
}

std::string Registry::expose(const std::vector<Source>& sources) {
  return expose(sources, {}, [](std::string_view) { return Merge::none; });
}

std::string Registry::expose(const std::vector<Source>& sources, const std::vector<std::string_view>& dropped,
                             Merge (*merge_of)(std::string_view name)) {
  // A family's series must stand together, under one HELP and TYPE line, whatever registry they come from.
  std::map<std::string, std::vector<std::pair<const Series*, std::string>>> families;
  for (const auto& source : sources) {
    for (const auto& series : source.registry->series_) {
      families[series.name].emplace_back(&series, join_labels(series.labels, source.label));
    }
  }
  std::string out;
  for (const auto& [name, members] : families) {
    const Series& first = *members.front().first;
    const char* type = first.kind == Kind::counter ? "counter" : first.kind == Kind::gauge ? "gauge" : "histogram";
    out += fmt::format("# HELP {} {}\n# TYPE {} {}\n", name, first.help, name, type);
    const Merge merge = merge_of(name);
    std::vector<Sample> samples;
    std::map<std::string, size_t> by_labels;
    for (const auto& [series, labels] : members) {
      const auto [at, is_new] =
          by_labels.try_emplace(merge == Merge::none ? labels : without_labels(labels, dropped), samples.size());
      if (is_new) samples.push_back({.labels = at->first});
      Sample& sample = samples[at->second];
      if (series->kind == Kind::counter) sample.add(*static_cast<const Counter*>(series->metric));
      if (series->kind == Kind::gauge) sample.add(*static_cast<const Gauge*>(series->metric), merge == Merge::max);
      if (series->kind == Kind::histogram) sample.add(*static_cast<const Histogram*>(series->metric));
    }
    for (const Sample& sample : samples) {
      if (first.kind == Kind::histogram) {
        expose_histogram(out, name, sample.labels, sample);
      } else {
        out += fmt::format("{}{} {}\n", name, braces(sample.labels),
                           sample.level ? fmt::to_string(*sample.level) : fmt::to_string(sample.total));
      }
    }
  }
  return out;
}

}  // namespace cairn
