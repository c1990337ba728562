// One side of one TLS connection, between buffers in memory: it knows no socket and no loop.
// Any thread may use it, one at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "rpc/loop/byte_queue.h"
#include "rpc/proof.h"
#include "rpc/tls/credentials.h"

struct bio_st;
struct ssl_st;
struct x509_store_ctx_st;

namespace holdfast::rpc {

// A node offers this protocol (ALPN) when it dials for a link. That proves nothing, but lets its
// handshake pass those of clients.
inline constexpr std::string_view kPeerProtocol = "holdfast-peer";
// A client offers this one, and a node selects it. A client isn't told the names of nodes, so this
// keeps it from taking another server of the same host and CA for one.
inline constexpr std::string_view kClientProtocol = "holdfast";

// One protocol, as a hello lists it.
inline std::string protocol_list(std::string_view protocol) {
  return static_cast<char>(protocol.size()) + std::string(protocol);
}

class TlsSession {
 public:
  using Bytes = std::span<const unsigned char>;
  enum class Role : uint8_t {
    kServer,
    kClient,  // the server must be a node
    kPeer,    // a client that offers kPeerProtocol
  };
  enum class State : uint8_t { kShaking, kOpen, kClosed, kFailed };

  // The hello names `host`, the one that was dialled (SNI). A client also checks that the server's
  // certificate is for that host. A node checks the certificate's name instead.
  TlsSession(const TlsContext& context, Role role, std::string host = {});
  ~TlsSession();
  TlsSession(const TlsSession&) = delete;
  TlsSession& operator=(const TlsSession&) = delete;

  // Takes the handshake as far as `input` allows. Returns how much of the input belongs to it.
  size_t shake(Bytes input, ByteQueue& output);
  // These two need an open session. Reading may cause output: the protocol has answers of its own.
  void decrypt(Bytes input, ByteQueue& plain, ByteQueue& output);
  void encrypt(Bytes plain, ByteQueue& output);
  void close(ByteQueue& output);

  bool is_server() const { return role_ == Role::kServer; }
  State state() const { return state_; }
  const std::string& failure() const { return failure_; }  // when kFailed
  // Of the other side, once it is open. A server opens whatever the client's certificate is, so
  // that it can refuse in words: a client of TLS 1.3 has finished before it is judged.
  const Proof& proof() const { return proof_; }

 private:
  static int read_input(bio_st* bio, char* to, int room);
  static int write_output(bio_st* bio, const char* from, int size);
  static int note_fault(int is_good, x509_store_ctx_st* check);
  void prepare_hello();
  void judge_other_side();
  // Why the server with this name is not the node that was dialled; empty: it is.
  std::string refuse_server(const std::string& name) const;
  void fail(std::string why);

  ssl_st* ssl_ = nullptr;
  const Role role_;
  State state_ = State::kShaking;
  bool is_starved_ = false;  // OpenSSL has asked for more than `input_`
  Bytes input_;              // these two during a call
  ByteQueue* output_ = nullptr;
  const std::string host_;
  const std::vector<std::string> node_names_;  // empty: this side is a client
  std::string chain_fault_;  // the first that OpenSSL found in the other side's certificates
  std::string failure_;
  Proof proof_{.channel = Proof::Channel::kTls};
};

}  // namespace holdfast::rpc
