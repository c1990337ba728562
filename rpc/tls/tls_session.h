// One side of a TLS connection. It works on memory buffers, without a socket or an event loop. Any
// thread may use it, but only one at a time.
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

// The ALPN protocol that a node offers for a peer link. It doesn't authenticate the node, but gives
// its handshake priority over those of clients.
inline constexpr std::string_view kPeerProtocol = "holdfast-peer";
// The ALPN protocol that a client offers and a node selects. A client doesn't know node-names, so
// this keeps it from mistaking another server with the same host and CA for a node.
inline constexpr std::string_view kClientProtocol = "holdfast";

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

  // `host` is sent as the SNI. A client also checks that the server's certificate covers that host,
  // whereas a node checks the certificate's name against node-names.
  TlsSession(const TlsContext& context, Role role, std::string host = {});
  ~TlsSession();
  TlsSession(const TlsSession&) = delete;
  TlsSession& operator=(const TlsSession&) = delete;

  // Advances the handshake as far as `input` allows. Returns the number of input bytes consumed.
  size_t shake(Bytes input, ByteQueue& output);
  // decrypt() and encrypt() need an open session. Decrypting may produce output, such as alerts.
  void decrypt(Bytes input, ByteQueue& plain, ByteQueue& output);
  void encrypt(Bytes plain, ByteQueue& output);
  void close(ByteQueue& output);

  bool is_server() const { return role_ == Role::kServer; }
  State state() const { return state_; }
  const std::string& failure() const { return failure_; }  // when kFailed
  // The other side's proof, once the session is open. A server completes the handshake even with an
  // invalid client certificate, so that it can then send a readable error. A TLS 1.3 client
  // finishes its handshake before the server verifies it, so the handshake can't report the error.
  const Proof& proof() const { return proof_; }

 private:
  static int read_input(bio_st* bio, char* to, int room);
  static int write_output(bio_st* bio, const char* from, int size);
  static int note_fault(int is_good, x509_store_ctx_st* check);
  void prepare_hello();
  void judge_other_side();
  // Returns why the server with this certificate name is not the expected node, or "" if it is.
  std::string refuse_server(const std::string& name) const;
  void fail(std::string why);

  ssl_st* ssl_ = nullptr;
  const Role role_;
  State state_ = State::kShaking;
  bool is_starved_ = false;  // OpenSSL has asked for more than `input_`
  Bytes input_;              // input_ and output_ are valid only during a call
  ByteQueue* output_ = nullptr;
  const std::string host_;
  const std::vector<std::string> node_names_;  // empty: this side is a client
  std::string chain_fault_;  // the first error in the other side's certificate chain
  std::string failure_;
  Proof proof_{.channel = Proof::Channel::kTls};
};

}  // namespace holdfast::rpc
