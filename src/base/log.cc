#include "base/log.h"

#include <fmt/format.h>
#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/ringbuffer_sink.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/sinks/syslog_sink.h>
#include <spdlog/spdlog.h>

#include <memory>

#include "base/json_text.h"
#include "base/printable.h"
#include "base/recent_log.h"
#include "base/system_log.h"

namespace cairn::log {
namespace {

constexpr size_t kRecentLines = 1000;

struct State {
  Level level = Level::warn;
  Format format = Format::text;
  std::shared_ptr<spdlog::logger> logger = make_logger();
  std::shared_ptr<spdlog::sinks::ringbuffer_sink_mt> recent;

  static std::shared_ptr<spdlog::logger> make_logger() {
    auto logger = std::make_shared<spdlog::logger>("cairn", std::make_shared<spdlog::sinks::stderr_sink_mt>());
    logger->set_level(spdlog::level::trace);
    logger->set_pattern("%Y-%m-%dT%H:%M:%S.%eZ %-5l %v", spdlog::pattern_time_type::utc);
    logger->flush_on(spdlog::level::info);
    return logger;
  }
};

State& state() {
  // cairn-allow(global): the one process-wide object, see log.h
  static State the_state;
  return the_state;
}

spdlog::level::level_enum to_spdlog(Level level) {
  switch (level) {
    case Level::debug:
      return spdlog::level::debug;
    case Level::info:
      return spdlog::level::info;
    case Level::warn:
      return spdlog::level::warn;
    case Level::error:
      return spdlog::level::err;
    case Level::off:
      return spdlog::level::off;
  }
  return spdlog::level::err;
}

}  // namespace

void setup(Level level, Format format) {
  state().level = level;
  state().format = format;
  if (format == Format::json) {
    state().logger->set_pattern(R"({"time":"%Y-%m-%dT%H:%M:%S.%eZ","level":"%l",%v})", spdlog::pattern_time_type::utc);
  }
}

void add_system_log(const char* identifier) {
  state().logger->sinks().push_back(
      std::make_shared<spdlog::sinks::syslog_sink_mt>(identifier, LOG_PID, LOG_DAEMON, false));
}

void keep_recent_lines() {
  state().recent = std::make_shared<spdlog::sinks::ringbuffer_sink_mt>(kRecentLines);
  state().recent->set_formatter(
      std::make_unique<spdlog::pattern_formatter>("%Y-%m-%dT%H:%M:%S.%eZ %-5l %v", spdlog::pattern_time_type::utc, ""));
  state().logger->sinks().push_back(state().recent);
}

std::vector<std::string> recent_lines() {
  return state().recent == nullptr ? std::vector<std::string>() : state().recent->last_formatted();
}

bool enabled(Level level) noexcept { return level >= state().level; }

void write(Level level, const char* file, int line, std::string_view text) {
  auto& s = state();
  if (s.format == Format::json) {
    s.logger->log(to_spdlog(level), R"("at":"{}:{}","message":"{}")", file, line, json_escape(text));
  } else {
    s.logger->log(to_spdlog(level), "{}:{} {}", file, line, printable(text));
  }
}

}  // namespace cairn::log
