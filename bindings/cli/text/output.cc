#include "bindings/cli/text/output.h"

#include <errno.h>
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/queued_stderr.h"
#include "bindings/cli/text/text.h"

namespace holdfast::cli {
namespace {

// More than a pipe holds: a pager that has taken so much does run.
constexpr size_t kMaxUnconfirmedBytes = size_t{2} << 20;
constexpr char kDefaultPager[] = "command -v less >/dev/null && exec less";

bool wants_color(ColorWhen when) {
  if (when != ColorWhen::automatic) return when == ColorWhen::always;
  const char* no_color = getenv("NO_COLOR");
  const char* term = getenv("TERM");
  if (no_color != nullptr && *no_color != '\0') return false;
  return isatty(STDOUT_FILENO) != 0 && term != nullptr && strcmp(term, "dumb") != 0;
}

[[noreturn]] void throw_write_error(int error) {
  if (error == EPIPE) throw BrokenPipe();
  throw Failure(kExitIo, "internal", std::string("cannot write to stdout: ") + strerror(error));
}

}  // namespace

std::optional<size_t> terminal_columns() {
  winsize size{};
  if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0) return std::nullopt;
  return size.ws_col > 0 ? size.ws_col : kUsualColumns;
}

Output::Output(bool json, ColorWhen color, bool may_page)
    : json_(json), may_page_(may_page), color_(!json && wants_color(color)) {}

Output::~Output() {
  if (pager_ != nullptr && close_pager()) fputs(unconfirmed_.c_str(), stdout);
}

void Output::page() {
  if (json_ || !may_page_ || pager_ != nullptr || isatty(STDOUT_FILENO) == 0) return;
  const char* pager = getenv("PAGER");
  if (pager != nullptr && (*pager == '\0' || strcmp(pager, "cat") == 0)) return;
  // What git does: short listings don't stay in the pager, colours pass, the screen stays.
  setenv("LESS", "FRX", 0);
  pager_ = popen(pager != nullptr ? pager : kDefaultPager, "we");
}

bool Output::close_pager() {
  const int status = pclose(std::exchange(pager_, nullptr));
  // A shell tells of a signal by a status above 128: then the reader has ended the pager.
  const bool has_failed =
      WIFEXITED(status) && WEXITSTATUS(status) != 0 && WEXITSTATUS(status) < kExitSignalBase;
  return has_failed && unconfirmed_.size() < kMaxUnconfirmedBytes;
}

void Output::write(std::string_view bytes) {
  if (has_read_enough_) return;
  if (pager_ != nullptr) {
    if (unconfirmed_.size() < kMaxUnconfirmedBytes) unconfirmed_ += bytes;
    if (fwrite(bytes.data(), 1, bytes.size(), pager_) == bytes.size()) return;
    has_read_enough_ = !close_pager();
    if (has_read_enough_) return;
    bytes = unconfirmed_;
  }
  errno = 0;
  if (fwrite(bytes.data(), 1, bytes.size(), stdout) != bytes.size()) throw_write_error(errno);
}

void Output::line(std::string_view text) {
  write(text);
  write("\n");
}

void Output::sentence(std::string_view text) {
  const std::optional<size_t> columns = terminal_columns();
  if (!columns) return line(text);
  for (const std::string& part : wrapped(text, *columns)) line(part);
}

void Output::flush() {
  if (pager_ != nullptr) {
    fflush(pager_);
  } else if (fflush(stdout) != 0) {
    throw_write_error(errno);
  }
}

void Output::finish() {
  if (pager_ != nullptr && close_pager()) write(unconfirmed_);
  flush();
}

std::string Output::bold(std::string_view text) const {
  return styled("\x1b[1m", text);
}
std::string Output::dim(std::string_view text) const {
  return styled("\x1b[2m", text);
}

std::string Output::styled(const char* style, std::string_view text) const {
  return color_ ? style + std::string(text) + "\x1b[0m" : std::string(text);
}

Table::Table(std::vector<std::string> header) {
  for (std::string& cell : header) cell = printable(cell);  // `sql` takes them from its query
  rows_.push_back(std::move(header));
}

void Table::row(std::vector<std::string> cells) {
  cells.resize(rows_[0].size());
  for (std::string& cell : cells) cell = cell.empty() ? "-" : printable(cell);
  rows_.push_back(std::move(cells));
}

void Table::print(Output& out) const {
  print_within(out, SIZE_MAX);
}

void Table::print_folded(Output& out) const {
  print_within(out, terminal_columns().value_or(SIZE_MAX));
}

void Table::print_within(Output& out, size_t columns) const {
  constexpr size_t kGap = 2;
  std::vector<size_t> widths(rows_[0].size(), 0);
  for (const auto& row : rows_) {
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], display_width(row[i]));
  }
  size_t next = 1;
  do {
    if (next > 1) out.line("");
    std::vector<size_t> shown = {0};
    for (size_t width = widths[0]; next < widths.size(); ++next) {
      width += kGap + widths[next];
      if (width > columns && shown.size() > 1) break;
      shown.push_back(next);
    }
    for (size_t r = 0; r < rows_.size(); ++r) {
      std::string text;
      for (const size_t i : shown) {
        text += rows_[r][i];
        // Nothing is added behind the last column: lines end with what they say.
        if (i != shown.back()) text.append(widths[i] - display_width(rows_[r][i]) + kGap, ' ');
      }
      out.line(r == 0 ? out.bold(text) : text);
    }
  } while (next < widths.size());
}

void say(const std::string& message) {
  write_line("lockctl: " + message);
}

void write_line(const std::string& line) {
  QueuedStderr::write(line + "\n");
}

}  // namespace holdfast::cli
