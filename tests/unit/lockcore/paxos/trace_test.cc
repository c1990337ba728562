// Runs the protocol traces in traces/, and compares what the nodes do with what the files show.
// traces/README.md explains the format. With HOLDFAST_REWRITE_TRACES=1 it rewrites the files.
#include <doctest/doctest.h>
#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

#include "tests/unit/lockcore/paxos/cell.h"
#include "tests/unit/lockcore/paxos/trace_text.h"
#include "tests/unit/lockcore/paxos/traces_dir.h"

namespace holdfast::paxos::test {
namespace {

constexpr size_t kTraceColumns = 100;

class TraceRunner {
 public:
  // Runs one step, and returns the lines that belong below it.
  std::string run(const std::string& line) {
    std::istringstream words(line);
    std::string verb;
    words >> verb;
    const bool is_quiet = verb == "quietly";
    if (is_quiet) words >> verb;
    args_.assign(std::istream_iterator<std::string>(words), {});
    output_.clear();
    REQUIRE_MESSAGE((cell_ || verb == "cell"), "a trace begins with `cell`");
    if (cell_) mail_shown_ = cell_->mail.size();
    if (!run_on_network(verb)) run_on_node(verb);
    show();
    return is_quiet ? "" : output_;
  }

 private:
  // How much of one node's doings the trace has shown.
  struct Shown {
    size_t notices = 0, applied = 0;
    base::WriteId write;
    bool has_ended = false;
  };

  uint64_t number(size_t index) const { return std::stoull(args_.at(index)); }

  bool run_on_network(const std::string& verb) {
    if (verb == "cell") {
      Options options = Cell::at_once();
      if (args_.size() > 1) options.message_bytes = number(1);
      cell_.emplace(number(0), Cell::Start::kFounded, 1, options);
    } else if (verb == "deliver") {
      REQUIRE_MESSAGE(deliver(number(0), number(1)) != 0, "no such message is under way");
    } else if (verb == "settle") {
      settle();
    } else if (verb == "cut") {
      lose(number(0), number(1));
      cell_->cut(number(0), number(1));
    } else if (verb == "link") {
      cell_->link(number(0), number(1));
    } else if (verb == "wait") {
      cell_->pass(static_cast<int64_t>(number(0)));
    } else {
      return false;
    }
    return true;
  }

  void run_on_node(const std::string& verb) {
    Cell& cell = *cell_;
    const uint64_t id = number(0);
    if (verb == "elect") {
      cell.elect(id);
      cell.pass(50);
      cell.tick(id);  // a heartbeat, so that all nodes apply NewLeader
      cell.settle();
      mail_shown_ = 0;
    } else if (verb == "timeout") {
      cell.ask_to_lead(id);
    } else if (verb == "tick") {
      cell.tick(id);
    } else if (verb == "sync") {
      cell.flush(id);
    } else if (verb == "announce") {
      cell.announce(id);
    } else if (verb == "propose") {
      cell.propose(id, args_.at(1));
    } else if (verb == "change") {
      cell.reconfigure(id, config_with(cell[id].config(), number(1), args_.at(2) == "voter"));
    } else if (verb == "join") {
      REQUIRE(cell.add_joining() == id);
      cell.join(id, cell[number(1)].config());
      mail_shown_ = 0;
    } else if (verb == "crash") {
      for (uint64_t other = 1; other <= cell.size(); ++other) lose(id, other);
      cell.crash(id);
    } else if (verb == "wipe") {
      cell.node(id).disk = {};
      cell.node(id).disk.log.self = {id};
      cell.node(id).disk.log.incarnation = {9000 + id};
    } else if (verb == "start") {
      cell.start(id);
      shown_[id] = {cell.node(id).notices.size(), cell.node(id).applied.size(), {}, false};
    } else {
      FAIL("unknown step: ", verb);
    }
  }

  static base::Config config_with(base::Config config, uint64_t id, bool voter) {
    config.version = config.version.next();
    std::erase_if(config.members, [id](const base::Member& known) { return known.id.value == id; });
    config.members.push_back({{id}, {1000 + id}, address(id), voter});
    return config;
  }

  void lose(uint64_t a, uint64_t b) {
    cell_->drop_if([=](const Envelope& e) {
      return (e.from == a && e.to == b) || (e.from == b && e.to == a);
    });
    mail_shown_ = cell_->mail.size();
  }

  // The messages that are under way now, in order. 0 stands for any node.
  size_t deliver(uint64_t from, uint64_t to) {
    std::vector<Envelope> batch;
    cell_->drop_if([&](const Envelope& e) {
      const bool is_wanted = (from == 0 || e.from == from) && (to == 0 || e.to == to);
      if (is_wanted) batch.push_back(e);
      return is_wanted;
    });
    mail_shown_ = cell_->mail.size();
    for (const Envelope& envelope : batch) {
      cell_->deliver(envelope);
      show();
    }
    return batch.size();
  }

  void settle() {
    for (bool is_busy = true; is_busy;) {
      is_busy = deliver(0, 0) != 0;
      for (uint64_t id = 1; id <= cell_->size(); ++id) {
        if (cell_->node(id).disk.pending.empty()) continue;
        is_busy = true;
        print(fmt::format("{} syncs", id));
        cell_->flush(id);
        show();
      }
    }
  }

  // Prints what has happened since the last call.
  void show() {
    for (uint64_t id = 1; id <= cell_->size(); ++id) show_node(id);
    // The questions about clocks would only distract. They are lost on the way.
    cell_->drop_if(is<ClockQuery>());
    for (; mail_shown_ < cell_->mail.size(); ++mail_shown_) {
      const Envelope& e = cell_->mail[mail_shown_];
      print(fmt::format("{} -> {} {}", e.from, e.to, message_text(e.message)));
    }
  }

  void show_node(uint64_t id) {
    const TestNode& node = cell_->node(id);
    Shown& shown = shown_[id];
    for (; shown.applied < node.applied.size(); ++shown.applied) {
      print(fmt::format("{} applies {}", id, entry_text(node.applied[shown.applied])));
    }
    for (; shown.notices < node.notices.size(); ++shown.notices) {
      print(fmt::format("{} logs: {}", id, node.notices[shown.notices]));
    }
    for (const base::LogWrite& write : node.disk.pending) {
      if (write.id > shown.write) print(fmt::format("{} writes {}", id, write_text(write)));
      shown.write = std::max(shown.write, write.id);
    }
    if (node.fatal && !shown.has_ended) print(fmt::format("{} ends: {}", id, *node.fatal));
    shown.has_ended = node.fatal.has_value();
  }

  void print(const std::string& text) {
    std::string line = "    " + text;
    while (line.size() > kTraceColumns) {
      const size_t space = line.rfind(' ', kTraceColumns);
      output_ += line.substr(0, space) + '\n';
      line = "       " + line.substr(space);
    }
    output_ += line + '\n';
  }

  std::optional<Cell> cell_;
  std::vector<std::string> args_;
  std::map<uint64_t, Shown> shown_;
  size_t mail_shown_ = 0;
  std::string output_;
};

void check_trace(const std::filesystem::path& path) {
  // Each line of the file that isn't indented, with the indented lines below it.
  struct Step {
    std::string line, output;
  };
  std::vector<Step> steps;
  std::ifstream in(path);
  for (std::string line; std::getline(in, line);) {
    if (line.starts_with(' ') && !steps.empty()) {
      steps.back().output += line + '\n';
    } else {
      steps.push_back({line, ""});
    }
  }
  const bool rewrites = std::getenv("HOLDFAST_REWRITE_TRACES") != nullptr;
  TraceRunner runner;
  std::string text;
  for (const Step& step : steps) {
    INFO(path.filename().string(), ":", std::ranges::count(text, '\n') + 1, ": ", step.line);
    const bool is_comment = step.line.empty() || step.line.starts_with('#');
    const std::string output = is_comment ? "" : runner.run(step.line);
    if (!rewrites) REQUIRE(output == step.output);
    text += step.line + '\n' + output;
  }
  if (rewrites) std::ofstream(path) << text;
}

}  // namespace

TEST_CASE("paxos: the nodes do what the traces show") {
  size_t traces = 0;
  for (const auto& file : std::filesystem::directory_iterator(HOLDFAST_TRACES)) {
    if (file.path().extension() != ".txt") continue;
    check_trace(file.path());
    ++traces;
  }
  CHECK(traces != 0);
}

}  // namespace holdfast::paxos::test
