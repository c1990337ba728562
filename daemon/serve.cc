#include "daemon/serve.h"

#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <memory>
#include <mutex>
#include <system_error>
#include <thread>

#include <fmt/format.h>

#include "daemon/driver/driver.h"
#include "daemon/exit_codes.h"
#include "daemon/gate/gate.h"
#include "daemon/http/api.h"
#include "daemon/services/client_admin.h"
#include "daemon/services/client_service.h"
#include "daemon/start/empty_start.h"
#include "daemon/start/first_start.h"
#include "daemon/start/force_new_cell.h"
#include "daemon/start/require_tls.h"
#include "daemon/start/restored_start.h"
#include "daemon/start/store.h"
#include "daemon/system/bus_error.h"
#include "daemon/system/listeners.h"
#include "daemon/system/log.h"
#include "daemon/system/log_writer.h"
#include "daemon/system/signals.h"
#include "daemon/system/sockets.h"
#include "daemon/watch/health.h"
#include "daemon/watch/http_server.h"
#include "daemon/watch/metrics.h"
#include "daemon/watch/readiness.h"
#include "daemon/watch/sd_notify.h"
#include "lockcore/store/new_cell.h"
#include "rpc/net/connection.h"

namespace holdfast::daemon {
namespace {

// A disk that doesn't come back must not keep a stopped daemon alive.
constexpr unsigned kStopWithinS = 20;
constexpr auto kRepeatServerNotices = base::Duration::from_ms(10'000);

// Descriptors that are not clients': files, links to peers, the loop's own.
constexpr size_t kOwnDescriptors = 72 + kMaxHttpConnections;

// One descriptor per connection: the soft limit, often 1024, is for programs that use select().
void raise_descriptor_limit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == limit.rlim_max) return;
  limit.rlim_cur = limit.rlim_max;
  if (setrlimit(RLIMIT_NOFILE, &limit) != 0) log_warn("can't raise the open file limit");
}

// Clients must not use up the descriptors: without one this node can't dial its peers.
rpc::ServerLimits server_limits(const Config& config) {
  rpc::ServerLimits limits{.max_connections = config.max_connections};
  rlimit descriptors{};
  if (getrlimit(RLIMIT_NOFILE, &descriptors) != 0) return limits;
  const size_t others = kOwnDescriptors + limits.places_for_peers;
  const size_t left = std::max<size_t>(descriptors.rlim_cur, others + 1) - others;
  if (left >= limits.max_connections) return limits;
  log_info("lowered the connection limit to fit the open file limit",
           {{"connections", std::to_string(left)}});
  limits.max_connections = left;
  return limits;
}

// Tried before the databases are opened: the daemon can't do without any of its threads.
bool may_start_threads(const Config& config) {
  const size_t needed = config.credentials ? 12 : 8;  // TLS has up to four for handshakes
  std::mutex all_have_started;
  std::vector<std::jthread> threads;
  const std::lock_guard starting(all_have_started);
  try {
    while (threads.size() < needed) {
      threads.emplace_back([&] { const std::lock_guard started(all_have_started); });
    }
    return true;
  } catch (const std::system_error&) {
    log_error("can't start enough threads: raise ulimit -u, TasksMax= or the container's PID limit",
              {{"needed", std::to_string(needed)}, {"got", std::to_string(threads.size())}});
    return false;
  }
}

std::vector<rpc::Address> other_nodes(const Config& config, const base::Config& cell) {
  std::vector<rpc::Address> others = config.join;
  for (const base::Member& member : cell.members.empty() ? config.cluster : cell.members) {
    std::string why;
    const auto address = rpc::parse_address(member.address, why);
    if (address && member.id != config.id) others.push_back(*address);
  }
  return others;
}

// What there is to read over HTTP.
HttpAnswer answer(const HttpRequest& request, Driver& driver, const Metrics& metrics) {
  if (request.path == "/livez") return answer_livez(request);
  driver.on_health_asked();
  if (request.path == "/metrics") return {200, metrics.text(gather_facts(driver)), Metrics::kType};
  if (request.path == "/readyz") return answer_readyz(request, judge(gather_facts(driver)));
  return {404, "not found: the paths are /metrics, /livez and /readyz\n"};
}

void reload(const Config& running, const Invocation& again) {
  if (again.action == Invocation::Action::kFail) {
    return log_error("can't reload the configuration", {{"reason", again.text}});
  }
  set_log_level(LogLevel::kInfo);  // whatever it was and will be, this is told
  log_info("reread the configuration: the log level is now in effect");
  if (again.config.tls != running.tls) log_warn("restart the node to apply the new tls setting");
  if (running.credentials && again.config.credentials) {
    *running.credentials = *again.config.credentials;
  }
  set_log_level(again.config.log_level);
}

enum class Ended { kStopped, kToMend, kToFound };

struct Outcome {
  Ended how = Ended::kStopped;
  paxos::FoundPropose record;  // kToFound
};

// What a process keeps when it opens its data directory anew.
struct Memory {
  Verification verification;
  std::vector<Start> starts;
};

Outcome serve_until_ended(rpc::EventLoop& loop, const Config& config, OpenedStore store,
                          const std::function<Invocation()>& reread, Memory& memory) {
  auto ended = kj::newPromiseAndFulfiller<Ended>();
  Signals signals(
      loop.uv(), [&] { ended.fulfiller->fulfill(Ended::kStopped); },
      [&] { reload(config, reread()); });
  Throttle throttle(kRepeatServerNotices);
  check_old_cell_is_gone(loop, config, store);
  check_others_speak_tls(loop, config, other_nodes(config, store.table.config()));
  // A process that opens its directory anew has counted that damage already.
  memory.verification.damaged = std::max(memory.verification.damaged, store.damaged);
  // Destroyed in the opposite order: nobody is let in any more, connections and links are closed,
  // so that followers elect at once, and then the writers finish what was handed to them.
  Driver driver(loop, config, std::move(store), memory.verification);
  if (memory.starts.empty()) memory.starts = note_start(config.data_dir);
  driver.set_starts(memory.starts);
  driver.set_on_mendable([&] { ended.fulfiller->fulfill(Ended::kToMend); });
  Outcome outcome;
  driver.set_on_found_above([&](paxos::FoundPropose record) {
    outcome.record = std::move(record);
    ended.fulfiller->fulfill(Ended::kToFound);
  });
  ClientService service(driver, Identity{config.id, config.name, config.advertise, config.cluster});
  http::Api api(loop.timer(), service, config.http_hosts);
  rpc::Server server(
      loop.port(),
      [&](std::shared_ptr<rpc::ConnectionHandle> connection) {
        return service.bootstrap(std::move(connection));
      },
      log_notices(throttle), server_limits(config));
  driver.set_server(server);
  server.set_greeter([&](rpc::BufferedStream& stream, const auto& connection) {
    return driver.gate()->greet(stream, connection);
  });
  server.set_http([&](rpc::BufferedStream& stream, const auto& connection) -> kj::Promise<void> {
    if (!config.http_api) return kj::READY_NOW;  // hangs up
    return api.serve(stream, connection);
  });
  driver.gate()->call_backs().set_server(std::bind_front(&rpc::Server::serve, &server));
  std::optional<ListenError> failed;
  const auto fail = [&](const std::string& why) {
    failed.emplace(why);
    ended.fulfiller->fulfill(Ended::kStopped);
  };
  const auto serve_rpc = [&](kj::AutoCloseFd socket, std::string peer) {
    server.serve(kj::heap<rpc::BufferedStream>(loop.port(), kj::mv(socket)), std::move(peer));
  };
  const auto others = [&] { return other_nodes(config, driver.node().replica().config()); };
  Listeners listeners(loop.port(), "listening", config.listen,
                      {serve_rpc, log_notices(throttle), fail, others});
  const Metrics metrics(driver, server);
  HttpServer pages(loop.port(),
                   [&](const HttpRequest& request) { return answer(request, driver, metrics); });
  const auto serve_http = [&](kj::AutoCloseFd socket, const std::string&) {
    pages.serve(kj::mv(socket));
  };
  Listeners of_http(loop.port(), "serving HTTP",
                    config.http ? std::vector{*config.http} : std::vector<rpc::Address>(),
                    {serve_http, log_notices(throttle), fail});
  auto reporting = report_readiness(loop.timer(), driver, listeners).eagerlyEvaluate(nullptr);
  outcome.how = ended.promise.wait(loop.wait_scope());
  reporting = nullptr;
  if (failed) throw ListenError(*failed);

  if (outcome.how == Ended::kStopped) {
    log_info("stopping");
    notify_service_manager("STOPPING=1");
  } else if (outcome.how == Ended::kToMend) {
    log_warn("this node opens its data directory anew to repair state.db");
  }
  std::signal(SIGALRM, [](int) { _exit(kExitIo); });
  alarm(kStopWithinS);
  hand_over(driver).wait(loop.wait_scope());
  if (outcome.how == Ended::kStopped) note_clean_stop(config.data_dir, memory.starts);
  memory.verification = driver.verification();
  return outcome;
}

// A damaged record is mended by a start (store.h), and a first state that isn't empty is begun with
// by one: neither needs a new process.
void serve_until_stopped(const Config& config, const std::function<Invocation()>& reread) {
  Config again = config;
  again.force_new_cell = false;
  Memory memory;
  for (;;) {
    rpc::EventLoop loop;
    const Outcome outcome = serve_until_ended(loop, again, open_configured(again), reread, memory);
    if (outcome.how == Ended::kStopped || Signals::stop_was_asked()) return;
    alarm(0);
    if (outcome.how == Ended::kToFound) {
      log_info(
          "the new cell starts at a higher revision than the single-node cells that it replaces, "
          "so tokens keep increasing",
          {{"revision", std::to_string(outcome.record.above.next().value)}});
      store::found_above(config.data_dir, *open_store(again).log, outcome.record.config,
                         outcome.record.above);
    }
    // As that start looks at all of both databases.
    ++memory.verification.finished;
    memory.verification.damage.clear();
    memory.verification.state_is_damaged = false;
  }
}

}  // namespace

int serve(const Config& config, const std::function<Invocation()>& reread) {
  std::signal(SIGPIPE, SIG_IGN);  // a reader that went away is an error of the write, not our end
  // What an operator asked for isn't broken off with status 0.
  if (!config.give_up_cell && !config.force_new_cell) catch_signals();
  start_logging(config.log_level, config.log_format);
  KJ_DEFER(finish_log());
  LibraryLog library_log;
  end_on_bus_errors();
  umask(0077);  // the directory holds the secrets of leases
  log_info("starting", {{"version", HOLDFAST_VERSION},
                        {"feature_level", std::to_string(config.level.value)},
                        {"pid", std::to_string(getpid())},
                        {"id", std::to_string(config.id.value)},
                        {"name", config.name},
                        {"data_dir", config.data_dir}});
  for (const std::string& warning : config.warnings) log_warn(warning);
  raise_descriptor_limit();
  if (!may_start_threads(config)) return kExitIo;
  try {
    if (config.give_up_cell) {
      give_up_cell(config);
      return kExitDone;
    }
    if (config.force_new_cell) {
      force_new_cell(config, open_store(config));
      catch_signals();
    }
    serve_until_stopped(config, reread);
    log_info("stopped");
    return kExitDone;
  } catch (const store::StoreError& error) {
    log_error(
        "the data directory can't be used",
        {{"event", "data_dir_unusable"}, {"data_dir", config.data_dir}, {"reason", error.what()}});
    return exit_code(error.kind);
  } catch (const NotConfigured& idle) {
    log_warn("not starting a cell", {{"event", "not_configured"}, {"reason", idle.what()}});
    notify_service_manager("READY=1");  // otherwise systemd takes the exit for a failure
    return kExitDone;
  } catch (const SettingMissing& error) {
    log_error("a setting is missing", {{"reason", error.what()}});
    return kExitConfig;
  } catch (const TlsStepSkipped& error) {
    log_error("tls can't be \"required\" yet", {{"reason", error.what()}});
    return kExitConfig;
  } catch (const ListenError& error) {
    log_error("can't listen", {{"reason", error.what()}});
    return kExitIo;
  } catch (const kj::Exception& exception) {
    log_error("exiting because of a bug",
              {{"event", "ended_by_bug"}, {"reason", kj::str(exception).cStr()}});
    return kExitBug;
  }
}

}  // namespace holdfast::daemon
