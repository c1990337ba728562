// Keeps the threads of this library out of OpenSSL once the process has begun to free it.
//
// A program that used OpenSSL before this library did has OPENSSL_cleanup() among its exit
// handlers. That runs while a client's thread may still renew leases.
#pragma once

namespace holdfast::rpc {

// OPENSSL_cleanup() waits while one of these lives.
class OpensslUse {
 public:
  OpensslUse();
  ~OpensslUse();
  OpensslUse(const OpensslUse&) = delete;
  OpensslUse& operator=(const OpensslUse&) = delete;

  // False: OpenSSL is gone. Call nothing of it, and don't free its objects.
  explicit operator bool() const { return is_allowed_; }

 private:
  bool is_allowed_;
};

inline constexpr const char* kOpensslIsGone = "the program is exiting, and has shut OpenSSL down";

}  // namespace holdfast::rpc
