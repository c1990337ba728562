// lockctl top: a live view of the cell: nodes, contended locks, longest waits, busiest owners.
#include <poll.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <climits>
#include <memory>
#include <string_view>
#include <utility>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/process/signals.h"
#include "bindings/cli/process/terminal.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/text/unicode.h"
#include "bindings/cli/verb.h"
#include "bindings/cli/verbs/top_view.h"
#include "bindings/cli/wait/background.h"

namespace holdfast::cli {
namespace {

using std::chrono::milliseconds;

struct TopArgs {
  std::optional<milliseconds> every;
  uint64_t times = 0;  // 0: until ended
};

constexpr milliseconds kEvery{2000};
constexpr milliseconds kLeast{200};

// The terminal's other screen, so that what was there before comes back.
class Screen {
 public:
  Screen() { fputs("\033[?1049h\033[?25l", stdout); }
  ~Screen() {
    fputs("\033[?25h\033[?1049l", stdout);
    fflush(stdout);
  }
  Screen(const Screen&) = delete;
  Screen& operator=(const Screen&) = delete;

  void show(const std::vector<std::string>& lines) {
    winsize size{};
    const bool is_known = ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > 0;
    const size_t rows = is_known ? size.ws_row : 24;
    const size_t columns = is_known ? size.ws_col : 80;
    std::string text = "\033[H";
    for (size_t i = 0; i < lines.size() && i + 1 < rows; ++i) {
      text += cut(lines[i], columns) + "\033[K\n";
    }
    text += "\033[J";
    fwrite(text.data(), 1, text.size(), stdout);
    fflush(stdout);
  }

 private:
  static std::string cut(const std::string& line, size_t columns) {
    std::string fitting;
    size_t width = 0;
    for (const Character& character : characters_of(line)) {
      width += display_width(character.bytes);
      if (width > columns) break;
      fitting += character.bytes;
    }
    return fitting;
  }
};

// While this lives, the terminal on stdin gives each key at once, and doesn't echo it.
class Keyboard {
 public:
  Keyboard() : is_set_(tcgetattr(STDIN_FILENO, &before_) == 0) {
    termios single = before_;
    single.c_lflag &= ~tcflag_t{ICANON | ECHO};
    single.c_cc[VMIN] = 0;
    single.c_cc[VTIME] = 0;
    if (is_set_) tcsetattr(STDIN_FILENO, TCSANOW, &single);
  }
  ~Keyboard() {
    if (is_set_) tcsetattr(STDIN_FILENO, TCSANOW, &before_);
  }
  Keyboard(const Keyboard&) = delete;
  Keyboard& operator=(const Keyboard&) = delete;

  // Reads the keys that were pressed.
  static bool has_quit() {
    std::array<char, 64> keys{};
    const ssize_t count = read(STDIN_FILENO, keys.data(), keys.size());
    const std::string_view pressed(keys.data(), static_cast<size_t>(std::max<ssize_t>(count, 0)));
    return pressed.find_first_of("qQ") != std::string_view::npos;
  }

 private:
  termios before_{};
  const bool is_set_;
};

class Top {
 public:
  Top(Context& context, const TopArgs& options)
      : context_(context),
        options_(options),
        live_(!context.globals.json && isatty(STDOUT_FILENO) != 0 && options.times != 1),
        signals_(context.inherited),
        cell_(context.connect()) {}

  void run() {
    const milliseconds every = std::max(options_.every.value_or(kEvery), kLeast);
    take_keyboard();
    for (uint64_t shown = 0; options_.times == 0 || shown < options_.times; ++shown) {
      if (shown > 0 && !wait(-1, Clock::now() + every)) return;
      // A node that hangs makes a look last for seconds, and the keys must work meanwhile.
      Background<TopView> looking([this] { return look_at(cell_); });
      if (!wait(looking.fd(), Clock::time_point::max())) return cell_.close();
      try {
        show(looking.get());
      } catch (const Error& error) {
        // At the first look the endpoints may be wrong. The last one gives the exit status.
        if (!is_outage(error) || shown == 0 || shown + 1 == options_.times) throw;
        show_outage(error);
      }
    }
  }

 private:
  using Clock = std::chrono::steady_clock;

  // Until `fd` is readable, or until `end`. False: it is to end.
  bool wait(int fd, Clock::time_point end) {
    for (;;) {
      const int64_t left = std::chrono::ceil<milliseconds>(end - Clock::now()).count();
      if (left <= 0) return true;
      pollfd events[] = {
          {fd, POLLIN, 0}, {signals_.fd(), POLLIN, 0}, {keyboard_ ? STDIN_FILENO : -1, POLLIN, 0}};
      poll(events, 3, static_cast<int>(std::min<int64_t>(left, INT_MAX)));
      if ((events[2].revents & (POLLHUP | POLLERR)) != 0) return false;
      if (events[2].revents != 0 && Keyboard::has_quit()) return false;
      while (const auto number = signals_.next()) {
        if (Signals::ends(*number)) return false;
        if (*number == SIGTSTP) suspend();
        if (*number == SIGWINCH || *number == SIGCONT) draw();
      }
      if (events[0].revents != 0) return true;
    }
  }

  void suspend() {
    screen_.reset();  // the shell gets its screen and its cursor back
    keyboard_.reset();
    was_suspended_ = true;
    if (!signals_.stop_self(false)) draw();
  }

  // In the background the keys are the shell's.
  void take_keyboard() {
    if (live_ && !keyboard_ && terminal_.interactive() && terminal_.ours()) keyboard_.emplace();
  }

  // The last view stays below the news.
  void show_outage(const Error& error) {
    if (std::exchange(is_cell_gone_, true)) return;
    const std::string news = "the cell is gone since " + format_time(wall_now_ms());
    if (!live_) return note_unless_quiet(context_, news + " (" + error.what() + ")");
    lines_.insert(lines_.begin(),
                  {news + "; this view is out of date", printable(error.what()), ""});
    draw();
  }

  void show(const TopView& view) {
    is_cell_gone_ = false;
    if (live_) {
      lines_ = lines_of(view);
      return draw();
    }
    if (context_.globals.json) {
      context_.out.line(to_json(view));
    } else {
      for (const std::string& line : lines_of(view)) context_.out.line(line);
    }
    context_.out.flush();
  }

  void draw() {
    take_keyboard();
    // After `bg` the screen is the shell's.
    if (lines_.empty() || (was_suspended_ && terminal_ && !terminal_.ours())) return;
    if (!screen_) screen_.emplace();
    screen_->show(lines_);
  }

  Context& context_;
  const TopArgs& options_;
  const bool live_;
  Signals signals_;
  Cell cell_;
  Terminal terminal_;
  std::optional<Screen> screen_;
  std::optional<Keyboard> keyboard_;
  bool is_cell_gone_ = false;
  std::vector<std::string> lines_;  // of the live view
  bool was_suspended_ = false;
};

}  // namespace

void add_top(Verbs& verbs) {
  auto options = std::make_shared<TopArgs>();
  CLI::App* app = verbs.add(
      "top", "Show a live view of nodes, contended locks, longest waits and busiest owners",
      "On a terminal, the view is refreshed until you press q or Ctrl-C. In a pipe or a\n"
      "file, a new view is printed at each interval. lockctl keeps retrying during an\n"
      "outage. The data comes from the leader's database, which lags slightly. -o json\n"
      "prints one object per refresh.\n"
      "\nExamples:\n"
      "  lockctl top\n"
      "  lockctl top --times 1 -o json");
  add_duration(app, "--every", options->every, "The refresh interval (default 2s)");
  add_count(app, "--times", options->times, 1, 1'000'000, "Exit after this many refreshes");
  verbs.on(app, [options](Context& context) {
    Top(context, *options).run();
    return kExitDone;
  });
}

}  // namespace holdfast::cli
