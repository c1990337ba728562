#include "bindings/cli/load/torture_history.h"

#include <errno.h>
#include <string.h>
#include <time.h>

#include "bindings/cli/exit_codes.h"
#include "rpc/json/writer.h"

namespace holdfast::cli {
namespace {

constexpr const char* kHeader =
    R"({"holdfastHistory":1,"seed":"%llu","clock":"monotonic_raw","epsilon":0.01,)"
    R"("renewals":false,"complete":false})";

std::string line_of(const SeenOperation& seen) {
  rpc::JsonWriter json;
  json.begin_object().text("client", seen.client).text("op", seen.op);
  for (const auto& [name, value] : seen.details) {
    const auto* flag = std::get_if<bool>(&value);
    flag != nullptr ? json.flag(name, *flag) : json.text(name, std::get<std::string>(value));
  }
  json.large("start", seen.start);
  if (seen.outcome == SeenOperation::Outcome::unknown) {
    json.null("end").null("ok");
  } else {
    json.large("end", seen.end).flag("ok", seen.outcome == SeenOperation::Outcome::done);
  }
  seen.error.empty() ? json.null("error") : json.text("error", seen.error);
  return json.end_object().take();
}

}  // namespace

int64_t true_ns() {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC_RAW, &now);
  return now.tv_sec * 1'000'000'000LL + now.tv_nsec;
}

TortureHistory::TortureHistory(const std::string& path, uint64_t seed) : path_(path) {
  if (path.empty()) return;
  file_ = fopen(path.c_str(), "we");
  if (file_ == nullptr) throw Failure(kExitIo, "internal", path + ": " + strerror(errno));
  fprintf(file_, kHeader, static_cast<unsigned long long>(seed));
  fputc('\n', file_);
}

TortureHistory::~TortureHistory() {
  if (file_ != nullptr) fclose(file_);
}

void TortureHistory::write(const SeenOperation& seen) {
  if (file_ == nullptr) return;
  const std::string line = line_of(seen);
  const std::lock_guard lock(mutex_);
  fprintf(file_, "%s\n", line.c_str());
}

void TortureHistory::finish() {
  if (file_ == nullptr) return;
  if (fflush(file_) != 0 || ferror(file_) != 0) {
    throw Failure(kExitIo, "internal", path_ + ": " + strerror(errno));
  }
}

}  // namespace holdfast::cli
