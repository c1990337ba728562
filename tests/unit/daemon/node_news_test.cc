// NodeNews: the log's last word about leading is true.
#include "daemon/driver/node_news.h"

#include <doctest/doctest.h>
#include <spdlog/sinks/ostream_sink.h>
#include <spdlog/spdlog.h>

#include <memory>
#include <sstream>

namespace holdfast::daemon {

TEST_CASE("node news: a leader that resumes and is deposed in one turn isn't said to lead") {
  node::Options options;
  options.paxos.self = {1};
  options.paxos.address = "a:1";
  options.paxos.cluster = {{{1}, {}, "a:1", true}, {{2}, {}, "b:1", true}};
  const node::Node follower(options, {.self = {1}, .start_count = 1}, locks::LockTable{},
                            base::Instant{1});
  node::Effects fx;
  fx.became_active = fx.stepped_down = true;

  std::ostringstream said;
  const auto usual = spdlog::default_logger();
  spdlog::set_default_logger(std::make_shared<spdlog::logger>(
      "test", std::make_shared<spdlog::sinks::ostream_sink_st>(said)));
  NodeNews().tell_role(follower, fx);
  spdlog::set_default_logger(usual);
  CHECK_MESSAGE(said.str().ends_with("no longer leading ballot=0.0\n"), said.str());
}

}  // namespace holdfast::daemon
