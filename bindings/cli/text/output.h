// Where results go: stdout, or a pager in front of it. Everything else goes to stderr.
#pragma once

#include <cstdio>
#include <exception>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast::cli {

enum class ColorWhen { automatic, always, never };

inline constexpr size_t kUsualColumns = 80;
// The width of the terminal on stdout. nullopt: stdout is no terminal.
std::optional<size_t> terminal_columns();

// The reader of a pipe has left.
class BrokenPipe : public std::exception {};

class Output {
 public:
  Output(bool json, ColorWhen color, bool may_page);
  ~Output();
  Output(const Output&) = delete;
  Output& operator=(const Output&) = delete;

  bool json() const { return json_; }
  // A long listing follows: shown by $PAGER if stdout is a terminal and the user allows it.
  void page();
  void line(std::string_view text);
  void write(std::string_view bytes);  // without a line end
  // A line that a terminal gets wrapped at words. A program gets it whole.
  void sentence(std::string_view text);
  // Now, for those who read along. Failure with exit 74, or BrokenPipe: it went nowhere.
  void flush();
  // Flushes, and waits until the reader has quit the pager.
  void finish();

  std::string bold(std::string_view text) const;
  std::string dim(std::string_view text) const;

 private:
  std::string styled(const char* style, std::string_view text) const;
  // Waits for the pager. True: it failed, so stdout has to take over.
  bool close_pager();

  bool json_;
  bool may_page_;
  bool color_;
  FILE* pager_ = nullptr;         // null: stdout
  bool has_read_enough_ = false;  // the reader has quit the pager early
  std::string unconfirmed_;  // the start of what the pager got: it may fail without showing any
};

// Rows under a header line, columns as wide as their widest cell.
class Table {
 public:
  explicit Table(std::vector<std::string> header);
  // Cells may hold anything: control characters are made harmless.
  // Missing cells at the end are empty.
  void row(std::vector<std::string> cells);
  void print(Output& out) const;
  // If the table is wider than the terminal, it is printed as several, each with the first column.
  void print_folded(Output& out) const;

 private:
  void print_within(Output& out, size_t columns) const;

  std::vector<std::vector<std::string>> rows_;  // [0] is the header
};

// One line on stderr; say() begins it with "lockctl: ".
void say(const std::string& message);
void write_line(const std::string& line);

// Below a list that the cell has cut.
inline void print_left_out(Output& out, size_t shown, uint64_t all) {
  if (shown < all) out.line("and " + std::to_string(all - shown) + " more");
}

}  // namespace holdfast::cli
