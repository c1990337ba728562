#include "daemon/system/log.h"

#include <fmt/format.h>
#include <kj/exception.h>
#include <spdlog/sinks/base_sink.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <syslog.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>

#include "daemon/system/log_writer.h"
#include "rpc/json/writer.h"
#include "rpc/loop/uv_event_port.h"

namespace holdfast::daemon {
namespace {

// Different words in one interval.
constexpr size_t kMaxSeen = 50;

// spdlog writes time and level, then what payload() made; both forms in UTC.
constexpr const char* kTextPattern = "%Y-%m-%dT%H:%M:%S.%eZ %-5l %v";
constexpr const char* kJsonPattern = R"({"time":"%Y-%m-%dT%H:%M:%S.%eZ","level":"%l",%v})";

LogFormat format_in_use = LogFormat::kText;

spdlog::level::level_enum to_spdlog(LogLevel level) {
  switch (level) {
    case LogLevel::kTrace: return spdlog::level::trace;
    case LogLevel::kDebug: return spdlog::level::debug;
    case LogLevel::kInfo: return spdlog::level::info;
    case LogLevel::kWarn: return spdlog::level::warn;
    case LogLevel::kError: return spdlog::level::err;
  }
  return spdlog::level::info;
}

std::string text_payload(std::string_view message, LogFields fields) {
  std::string line(message);
  for (const auto& [name, value] : fields) {
    bool plain = !value.empty() && value.find_first_of(" =\"\\\n\t") == std::string::npos;
    line += plain ? fmt::format(" {}={}", name, value) : fmt::format(" {}={:?}", name, value);
  }
  // One happening, one line, whatever a peer told us.
  for (char& c : line) {
    if (static_cast<unsigned char>(c) < 0x20) c = ' ';
  }
  return line;
}

std::string json_payload(std::string_view message, LogFields fields) {
  rpc::JsonWriter json;
  json.begin_object().text("message", message);
  for (const auto& [name, value] : fields) json.text(std::string(name), value);
  const std::string line = json.end_object().take();
  return line.substr(1, line.size() - 2);  // without its braces: the pattern has them
}

// The variable is inherited, so it counts only if it names this process's stderr (systemd.exec(5)).
bool logs_to_journal() {
  const char* stream = std::getenv("JOURNAL_STREAM");
  struct stat own {};
  return stream != nullptr && fstat(STDERR_FILENO, &own) == 0 &&
         stream == fmt::format("{}:{}", own.st_dev, own.st_ino);
}

int syslog_priority(spdlog::level::level_enum level) {
  return level >= spdlog::level::err    ? LOG_ERR
         : level == spdlog::level::warn ? LOG_WARNING
         : level == spdlog::level::info ? LOG_INFO
                                        : LOG_DEBUG;
}

class LineSink final : public spdlog::sinks::base_sink<std::mutex> {
  void sink_it_(const spdlog::details::log_msg& message) override {
    spdlog::memory_buf_t line;
    // journald takes this prefix off, and makes it the line's priority.
    if (is_journal_)
      fmt::format_to(std::back_inserter(line), "<{}>", syslog_priority(message.level));
    formatter_->format(message, line);
    write_log_line({line.data(), line.size()});
  }
  void flush_() override {}

  const bool is_journal_ = logs_to_journal();
};

}  // namespace

void print_without_log(LogLevel level, std::string_view lines) {
  while (!lines.empty()) {
    const size_t length = std::min(lines.find('\n'), lines.size() - 1) + 1;
    if (logs_to_journal()) std::fprintf(stderr, "<%d>", syslog_priority(to_spdlog(level)));
    std::fwrite(lines.data(), 1, length, stderr);
    lines.remove_prefix(length);
  }
}

void start_logging(LogLevel level, LogFormat format) {
  format_in_use = format;
  auto logger = std::make_shared<spdlog::logger>("holdfastd", std::make_shared<LineSink>());
  logger->set_pattern(format == LogFormat::kJson ? kJsonPattern : kTextPattern,
                      spdlog::pattern_time_type::utc);
  spdlog::set_default_logger(std::move(logger));
  set_log_level(level);
}

void set_log_level(LogLevel level) {
  spdlog::set_level(to_spdlog(level));
}

void end_process(int status) {
  finish_log();
  _exit(status);
}

void log(LogLevel level, std::string_view message, LogFields fields) {
  spdlog::logger* logger = spdlog::default_logger_raw();
  if (!logger->should_log(to_spdlog(level))) return;
  if (const uint64_t dropped = take_untold_drops()) {
    log_warn("lines of the log were dropped: the log's reader didn't keep up",
             {{"count", std::to_string(dropped)}});
  }
  logger->log(to_spdlog(level), format_in_use == LogFormat::kJson ? json_payload(message, fields)
                                                                  : text_payload(message, fields));
}

std::optional<uint64_t> Throttle::admit(const std::string& words, base::Instant now) {
  auto found = seen_.find(words);
  if (found == seen_.end()) {
    if (seen_.size() >= kMaxSeen) {
      std::erase_if(seen_, [&](const auto& entry) { return now - entry.second.at >= interval_; });
    }
    if (seen_.size() >= kMaxSeen) {
      ++others_;
      return std::nullopt;
    }
    seen_.emplace(words, Seen{now, 0});
    return 0;
  }
  Seen& seen = found->second;
  if (now - seen.at < interval_) {
    ++seen.held_back;
    return std::nullopt;
  }
  uint64_t held_back = seen.held_back;
  seen = Seen{now, 0};
  return held_back;
}

void LibraryLog::logMessage(kj::LogSeverity severity, const char* file, int line, int,
                            kj::String&& text) {
  LogLevel level = severity == kj::LogSeverity::INFO      ? LogLevel::kInfo
                   : severity == kj::LogSeverity::WARNING ? LogLevel::kWarn
                                                          : LogLevel::kError;
  std::string place = fmt::format("{}:{}", file, line);
  if (!throttle_.admit(place, rpc::boottime_now())) return;
  log(level, {text.begin(), text.size()}, {{"place", std::move(place)}});
}

rpc::NoticeSink log_notices(Throttle& throttle) {
  return [&throttle](rpc::Severity severity, const std::string& text) {
    auto held_back = throttle.admit(text, rpc::boottime_now());
    if (!held_back) return;
    if (uint64_t others = throttle.take_others()) {
      log_warn("log messages were suppressed: too many distinct messages",
               {{"count", std::to_string(others)}});
    }
    LogLevel level = severity == rpc::Severity::kInfo      ? LogLevel::kInfo
                     : severity == rpc::Severity::kWarning ? LogLevel::kWarn
                                                           : LogLevel::kError;
    if (*held_back == 0) {
      log(level, text);
    } else {
      log(level, text, {{"again", std::to_string(*held_back)}});
    }
  };
}

}  // namespace holdfast::daemon
