#include "rpc/tls/openssl_use.h"

#include <openssl/ssl.h>
#include <pthread.h>

#include <atomic>
#include <thread>

namespace holdfast::rpc {
namespace {

std::atomic<bool> openssl_is_watched{false}, openssl_is_gone{false};
std::atomic<int> openssl_users{0};

void wait_for_openssl_users() {
  openssl_is_gone = true;
  while (openssl_users > 0) std::this_thread::yield();
}

#if OPENSSL_VERSION_MAJOR >= 4
// OpenSSL 4 has no exit handlers. It cleans up in its library's destructor, if the program asked
// for that. Priority 101 runs this function before that cleanup, but after our global destructors.
[[gnu::destructor(101)]] void leave_openssl() {
  wait_for_openssl_users();
}
#endif

void watch_openssl() {
  // If this is the process's first use of OpenSSL, NO_ATEXIT disables the cleanup entirely.
  if (OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, nullptr) != 1) {
    openssl_is_gone = true;
    return;
  }
#if OPENSSL_VERSION_MAJOR < 4
  OPENSSL_atexit(wait_for_openssl_users);
#endif
  // A forked child has none of the threads that were counted.
  pthread_atfork(nullptr, nullptr, [] { openssl_users = 0; });
}

}  // namespace

OpensslUse::OpensslUse() {
  if (!openssl_is_watched && !openssl_is_watched.exchange(true)) watch_openssl();
  ++openssl_users;
  is_allowed_ = !openssl_is_gone;
}

OpensslUse::~OpensslUse() {
  --openssl_users;
}

}  // namespace holdfast::rpc
