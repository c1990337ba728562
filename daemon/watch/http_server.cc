#include "daemon/watch/http_server.h"

#include <microhttpd.h>
#include <uv.h>

#include <list>
#include <optional>
#include <utility>

#include "lockcore/base/assert.h"
#include "rpc/loop/fd_watcher.h"

namespace holdfast::daemon {
namespace {

constexpr std::string_view kVerbose = "verbose";

bool is_asked(MHD_Connection* connection, std::string_view argument) {
  return MHD_lookup_connection_value_n(connection, MHD_GET_ARGUMENT_KIND, argument.data(),
                                       argument.size(), nullptr, nullptr) == MHD_YES;
}

MHD_Result send(MHD_Connection* connection, HttpAnswer answer) {
  MHD_Response* response = MHD_create_response_from_buffer(answer.body.size(), answer.body.data(),
                                                           MHD_RESPMEM_MUST_COPY);
  if (response == nullptr) return MHD_NO;
  MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, answer.type);
  MHD_add_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
  if (answer.status == MHD_HTTP_METHOD_NOT_ALLOWED) {
    MHD_add_response_header(response, MHD_HTTP_HEADER_ALLOW, "GET, HEAD");
  }
  const MHD_Result queued = MHD_queue_response(connection, answer.status, response);
  MHD_destroy_response(response);
  return queued;
}

}  // namespace

struct HttpServer::Impl {
  Impl(rpc::UvEventPort& port, Handler handle) : handler(std::move(handle)), timer(new uv_timer_t) {
    HF_ASSERT(uv_timer_init(&port.uv(), timer) == 0);
    timer->data = this;
    // The library doesn't accept by itself: at its limit it stops listening, and may never go on.
    daemon = MHD_start_daemon(MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET, 0, nullptr, nullptr,
                              &Impl::on_request, this,                                   //
                              MHD_OPTION_NOTIFY_CONNECTION, &Impl::on_connection, this,  //
                              MHD_OPTION_CONNECTION_LIMIT, 2 * kMaxHttpConnections,      //
                              MHD_OPTION_CONNECTION_TIMEOUT, kHttpTimeoutS,              //
                              MHD_OPTION_CONNECTION_MEMORY_LIMIT, kHttpConnectionBytes,  //
                              MHD_OPTION_END);
    HF_ASSERT(daemon != nullptr);
    const int epoll = MHD_get_daemon_info(daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
    watcher.emplace(port.uv(), epoll, [this](int, int) { run(); });
    watcher->watch(UV_READABLE);
  }

  ~Impl() {
    watcher.reset();  // before its descriptor is closed
    uv_close(reinterpret_cast<uv_handle_t*>(timer),
             [](uv_handle_t* closed) { delete reinterpret_cast<uv_timer_t*>(closed); });
    MHD_stop_daemon(daemon);
  }

  // Does what can be done now, and sees to it that this is called again when there may be more.
  void run() {
    MHD_run(daemon);
    MHD_UNSIGNED_LONG_LONG ms = 0;
    if (MHD_get_timeout(daemon, &ms) != MHD_YES) {
      uv_timer_stop(timer);
      return;
    }
    uv_update_time(timer->loop);
    uv_timer_start(
        timer, [](uv_timer_t* due) { static_cast<Impl*>(due->data)->run(); }, ms, 0);
  }

  void serve(kj::AutoCloseFd socket) {
    rpc::SocketAddress peer{.length = sizeof peer.storage};
    if (getpeername(socket, reinterpret_cast<sockaddr*>(&peer.storage), &peer.length) != 0) return;
    if (open.size() >= kMaxHttpConnections) {
      shutdown(MHD_get_connection_info(open.front(), MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd,
               SHUT_RDWR);
      open.pop_front();
    }
    MHD_add_connection(daemon, socket.release(), peer.get(), peer.length);  // which closes it
    run();
  }

  static void on_connection(void* self, MHD_Connection* connection, void**,
                            MHD_ConnectionNotificationCode code) noexcept {
    std::list<MHD_Connection*>& open = static_cast<Impl*>(self)->open;
    open.remove(connection);
    if (code == MHD_CONNECTION_NOTIFY_STARTED) open.push_back(connection);
  }

  // The library calls this when it has read the headers, and again for the body and at the end.
  // What is answered at the first call ends the connection, so that no body need be read.
  static MHD_Result on_request(void* self, MHD_Connection* connection, const char* path,
                               const char* method, const char*, const char*, size_t* body_bytes,
                               void** seen) noexcept {
    const std::string_view verb(method);
    if (verb != MHD_HTTP_METHOD_GET && verb != MHD_HTTP_METHOD_HEAD) {
      return send(connection,
                  {MHD_HTTP_METHOD_NOT_ALLOWED, "this is for reading only: GET and HEAD\n"});
    }
    if (std::exchange(*seen, self) == nullptr) return MHD_YES;
    if (*body_bytes != 0) return MHD_NO;  // hangs up: there is nothing to be told here
    on_connection(self, connection, nullptr, MHD_CONNECTION_NOTIFY_STARTED);  // as good as new
    const HttpRequest request{path, is_asked(connection, kVerbose)};
    return send(connection, static_cast<Impl*>(self)->handler(request));
  }

  const Handler handler;
  uv_timer_t* const timer;  // freed in its close callback
  MHD_Daemon* daemon = nullptr;
  std::list<MHD_Connection*> open;  // by their last request
  std::optional<rpc::FdWatcher> watcher;
};

HttpServer::HttpServer(rpc::UvEventPort& port, Handler handler)
    : impl_(std::make_unique<Impl>(port, std::move(handler))) {}

void HttpServer::serve(kj::AutoCloseFd socket) {
  impl_->serve(kj::mv(socket));
}

HttpServer::~HttpServer() = default;

}  // namespace holdfast::daemon
