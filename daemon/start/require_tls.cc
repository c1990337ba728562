#include "daemon/start/require_tls.h"

#include <filesystem>
#include <fstream>
#include <memory>
#include <string>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "rpc/net/dial.h"
#include "rpc/net/tls_handshake.h"

namespace holdfast::daemon {
namespace {

constexpr const char* kTlsRequiredNote = "/tls-required";  // an empty file in the data directory
constexpr auto kTlsAnswerWithin = 1000 * kj::MILLISECONDS;

kj::Promise<void> try_tls(rpc::UvEventPort& port, const rpc::Address& address,
                          const rpc::TlsContext& context) {
  return rpc::dial(port, address)
      .then([context, host = address.host](kj::Own<rpc::BufferedStream> stream) {
        auto session =
            std::make_shared<rpc::TlsSession>(context, rpc::TlsSession::Role::kPeer, host);
        auto shaken = rpc::shake_hands(*stream, std::move(session), [](std::function<void()> step) {
          return kj::evalLater(std::move(step));
        });
        return shaken.attach(kj::mv(stream));
      });
}

}  // namespace

void check_others_speak_tls(rpc::EventLoop& loop, const Config& config,
                            const std::vector<rpc::Address>& others) {
  const std::string note = config.data_dir + kTlsRequiredNote;
  std::error_code ignored;
  if (config.tls != rpc::TlsMode::kRequired) {
    std::filesystem::remove(note, ignored);
    return;
  }
  if (std::filesystem::exists(note, ignored)) return;
  std::vector<std::string> without;
  auto asked = kj::heapArrayBuilder<kj::Promise<void>>(others.size());
  for (const rpc::Address& address : others) {
    auto tried = try_tls(loop.port(), address, config.credentials->current());
    asked.add(loop.timer()
                  .timeoutAfter(kTlsAnswerWithin, kj::mv(tried))
                  .catch_([&without, &address](kj::Exception&& error) {
                    if (rpc::speaks_no_tls(error)) without.push_back(address.text());
                  }));
  }
  kj::joinPromises(asked.finish()).wait(loop.wait_scope());
  if (!without.empty()) {
    throw TlsStepSkipped(fmt::format(
        "tls is \"off\" at {}: start every node with tls = \"optional\" first, then each with "
        "\"required\"",
        fmt::join(without, " and ")));
  }
  const std::ofstream made(note);
}

}  // namespace holdfast::daemon
