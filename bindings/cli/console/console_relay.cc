#include "bindings/cli/console/console_relay.h"

#include <sys/random.h>

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <string_view>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <kj/debug.h>
#include <kj/vector.h>

#include "rpc/net/dial.h"
#include "rpc/net/listener.h"
#include "rpc/net/tls_handshake.h"
#include "rpc/results/endpoints.h"
#include "rpc/results/later_fields.h"
#include "rpc/tls/credentials.h"

namespace holdfast::cli {
namespace {

constexpr size_t kMaxRequestHeadBytes = 8192;
constexpr size_t kMaxBrowserConnections = 64;
constexpr auto kHeadPatience = 10 * kj::SECONDS;
constexpr auto kNodePatience = 4 * kj::SECONDS;  // the page itself waits for 8 s
constexpr auto kOthersPatience = 3 * kj::SECONDS;
constexpr size_t kMaxStatusBytes = size_t{1} << 20;
constexpr auto kAnswerPatience = 90 * kj::SECONDS;

// A random URL prefix. It keeps out other local users and web pages, which can reach loopback too.
std::string secret_path() {
  std::array<uint8_t, 16> bytes{};
  KJ_SYSCALL(getrandom(bytes.data(), bytes.size(), 0));
  return fmt::format("/{:02x}", fmt::join(bytes, ""));
}

kj::Promise<std::string> first_line_of(rpc::BufferedStream& browser) {
  const std::string_view head(browser.input().asChars().begin(), browser.input().size());
  if (head.find("\r\n\r\n") != head.npos) return std::string(head.substr(0, head.find('\r')));
  if (head.size() > kMaxRequestHeadBytes) return std::string();
  return browser.when_input(head.size() + 1).then([&browser] { return first_line_of(browser); });
}

kj::Promise<void> answer_error(rpc::BufferedStream& browser, std::string_view status,
                               std::string_view code, std::string_view message) {
  const std::string answer = fmt::format(
      "HTTP/1.1 {}\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n"
      R"({{"error":{{"code":"{}","message":"{}"}}}})",
      status, code, message);
  browser.queue(answer.data(), answer.size());
  return kj::READY_NOW;
}

// Searches the status JSON without parsing it. Text inside a JSON string can't match by accident,
// because its quotes are escaped.
bool knows_no_leader(std::string_view status) {
  return status.find(R"("leader":0,)") != std::string_view::npos;
}

kj::Promise<std::string> whole_answer(kj::Own<rpc::BufferedStream> node) {
  auto text = node->readAllText(kMaxStatusBytes);
  return text.attach(kj::mv(node)).then([](kj::String&& all) { return std::string(all.cStr()); });
}

class ConsoleRelay final : private kj::TaskSet::ErrorHandler {
 public:
  ConsoleRelay(rpc::UvEventPort& port, const Location& location) : port_(port), tasks_(*this) {
    const auto endpoints = rpc::later_fields<rpc::Endpoints>(location);
    for (const std::string& endpoint : endpoints.addresses) {
      std::string why;
      nodes_.push_back(rpc::parse_address(endpoint, why).value());  // validated when connecting
    }
    const auto is_tcp = [](const auto& node) { return node.kind == rpc::Address::Kind::kTcp; };
    if (location.tls.cacert.empty() || std::ranges::none_of(nodes_, is_tcp)) return;
    credentials_.emplace(rpc::TlsFiles{.cacert = location.tls.cacert.string(),
                                       .cert = location.tls.cert.string(),
                                       .key = location.tls.key.string(),
                                       .key_may_be_readable = location.key_may_be_readable});
  }

  const std::string& path() const { return path_; }

  void take(kj::AutoCloseFd socket) {
    if (open_ == kMaxBrowserConnections) return;
    ++open_;
    auto browser = kj::heap<rpc::BufferedStream>(port_, kj::mv(socket));
    auto served = port_.timer()
                      .timeoutAfter(kHeadPatience, first_line_of(*browser))
                      .then([this, &to = *browser](std::string&& line) { return serve(to, line); });
    tasks_.add(served.attach(kj::mv(browser), kj::defer([this] { --open_; })));
  }

 private:
  using Stream = kj::Own<rpc::BufferedStream>;

  // Only the URL's path and query are forwarded to the node, and none of the browser's headers.
  kj::Promise<void> serve(rpc::BufferedStream& browser, std::string_view line) {
    const std::string beginning = "GET " + path_ + "/";
    const auto is_plain = [](char letter) { return letter >= ' ' && letter <= '~'; };
    if (!line.starts_with(beginning) || !std::ranges::all_of(line, is_plain)) {
      return answer_error(browser, "404 Not Found", "notFound",
                          "open the address that lockctl console has printed");
    }
    line.remove_prefix(beginning.size() - 1);
    const std::string request =
        fmt::format("GET {} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n",
                    line.substr(0, line.find(' ')));
    return pass_on(browser, request, nodes_.size());
  }

  kj::Promise<void> pass_on(rpc::BufferedStream& browser, const std::string& request,
                            size_t tries) {
    if (tries == 0) {
      return answer_error(browser, "503 Service Unavailable", "unavailable", "No node answers.");
    }
    const size_t chosen = next_;
    return port_.timer()
        .timeoutAfter(kNodePatience, ask(nodes_[chosen], request))
        .then(
            [this, &browser, request](Stream&& node) {
              if (request.starts_with("GET /v1/status")) {
                return pass_status(browser, request, kj::mv(node));
              }
              auto copied = node->pumpTo(browser).ignoreResult().then(
                  [&browser] { return until_sent(browser); });
              return port_.timer().timeoutAfter(kAnswerPatience, copied.attach(kj::mv(node)));
            },
            [this, &browser, request, tries, chosen](kj::Exception&&) {
              next_ = (chosen + 1) % nodes_.size();
              return pass_on(browser, request, tries - 1);
            });
  }

  // Forwards a status response, preferably from a node that knows a leader, because a node that
  // doesn't may be cut off from the majority. The page's other requests then go to the same node,
  // until its next refresh reads the status again.
  kj::Promise<void> pass_status(rpc::BufferedStream& browser, const std::string& request,
                                Stream node) {
    return port_.timer()
        .timeoutAfter(kNodePatience, whole_answer(kj::mv(node)))
        .then([this, request](std::string&& first) -> kj::Promise<std::string> {
          if (nodes_.size() == 1 || !knows_no_leader(first)) return std::move(first);
          return find_status_with_leader(request, std::move(first));
        })
        .then([&browser](std::string&& answer) {
          browser.queue(answer.data(), answer.size());
          return until_sent(browser);
        });
  }

  // Queries all other endpoints in parallel. Returns `otherwise` if none of them knows a leader.
  kj::Promise<std::string> find_status_with_leader(const std::string& request,
                                                   std::string otherwise) {
    auto found = kj::newPromiseAndFulfiller<std::string>();
    kj::Vector<kj::Promise<void>> asked;
    for (size_t i = 0; i < nodes_.size(); ++i) {
      if (i == next_) continue;
      auto take = [this, i, &finder = *found.fulfiller](std::string&& answer) {
        if (!finder.isWaiting() || !answer.starts_with("HTTP/1.1 200") || knows_no_leader(answer)) {
          return;
        }
        next_ = i;
        finder.fulfill(std::move(answer));
      };
      asked.add(ask(nodes_[i], request)
                    .then([](Stream&& node) { return whole_answer(kj::mv(node)); })
                    .then(kj::mv(take))
                    .catch_([](kj::Exception&&) {}));
    }
    auto over = kj::joinPromises(asked.releaseAsArray())
                    .exclusiveJoin(port_.timer().afterDelay(kOthersPatience))
                    .then([&finder = *found.fulfiller, otherwise = std::move(otherwise)] {
                      finder.fulfill(std::string(otherwise));
                    });
    return found.promise.attach(over.attach(kj::mv(found.fulfiller)).eagerlyEvaluate(nullptr));
  }

  // Waits for the browser to close first, because destroying a stream drops its unsent data.
  static kj::Promise<void> until_sent(rpc::BufferedStream& browser) {
    browser.shutdownWrite();
    return browser.when_input(browser.input().size() + 1);
  }

  // Sends the request, and resolves when the node's response begins to arrive.
  kj::Promise<Stream> ask(const rpc::Address& address, const std::string& request) {
    return rpc::dial(port_, address).then([this, &address, request](Stream&& node) {
      auto answered = secure(*node, address).then([&stream = *node, request] {
        stream.queue(request.data(), request.size());
        return stream.when_input(1);
      });
      return answered.then([node = kj::mv(node)]() mutable { return kj::mv(node); });
    });
  }

  kj::Promise<void> secure(rpc::BufferedStream& node, const rpc::Address& address) {
    if (!credentials_ || address.kind == rpc::Address::Kind::kUnix) return kj::READY_NOW;
    auto session = std::make_shared<rpc::TlsSession>(credentials_->current(),
                                                     rpc::TlsSession::Role::kClient, address.host);
    return rpc::shake_hands(node, std::move(session), [](const std::function<void()>& step) {
      step();
      return kj::Promise<void>(kj::READY_NOW);
    });
  }

  void taskFailed(kj::Exception&&) override {}  // the browser or the node closed the connection

  rpc::UvEventPort& port_;
  const std::string path_ = secret_path();
  std::vector<rpc::Address> nodes_;
  std::optional<rpc::Credentials> credentials_;
  size_t next_ = 0;  // the node that is asked first
  size_t open_ = 0;
  kj::TaskSet tasks_;
};

}  // namespace

void relay_console(const Location& location,
                   const std::function<void(const std::string&)>& on_listening) {
  rpc::EventLoop loop;
  ConsoleRelay relay(loop.port(), location);
  const auto listener = rpc::Listener::listen(
      loop.port(), *rpc::numeric({.host = "127.0.0.1"}),
      [&relay](kj::AutoCloseFd socket, const std::string&) { relay.take(kj::mv(socket)); },
      nullptr);
  on_listening("http://" + listener->address().text() + relay.path() + "/");
  kj::NEVER_DONE.wait(loop.wait_scope());
}

}  // namespace holdfast::cli
