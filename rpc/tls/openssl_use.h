// Stops this library's threads from calling OpenSSL once the process has begun to shut it down.
//
// If a program initialized OpenSSL before this library did, OPENSSL_cleanup() is one of its exit
// handlers. It can then run while a client's thread is still renewing leases.
#pragma once

namespace holdfast::rpc {

// A guard: OPENSSL_cleanup() blocks while any OpensslUse exists.
class OpensslUse {
 public:
  OpensslUse();
  ~OpensslUse();
  OpensslUse(const OpensslUse&) = delete;
  OpensslUse& operator=(const OpensslUse&) = delete;

  // If false, OpenSSL has been shut down. Don't call it, not even to free its objects.
  explicit operator bool() const { return is_allowed_; }

 private:
  bool is_allowed_;
};

inline constexpr const char* kOpensslIsGone = "the program is exiting, and has shut OpenSSL down";

}  // namespace holdfast::rpc
