// A CA in a directory of its own, for tests that need TLS.
#pragma once

#include <cstdlib>
#include <filesystem>
#include <string>

#include "lockcore/base/assert.h"
#include "rpc/proof.h"
#include "rpc/tls/certificate_issue.h"
#include "rpc/tls/credentials.h"

namespace holdfast::test {

class Certificates {
 public:
  Certificates() : ca_(rpc::issue({.name = "a test's CA", .days = 1}, nullptr)) {
    HF_ASSERT(mkdtemp(directory_.data()) != nullptr);
    rpc::save(ca_, directory_ + "/ca");
  }
  ~Certificates() { std::filesystem::remove_all(directory_); }
  Certificates(const Certificates&) = delete;
  Certificates& operator=(const Certificates&) = delete;

  const std::string& directory() const { return directory_; }
  rpc::TlsFiles node() { return files(rpc::Subject::Kind::kNode, std::string(rpc::kNodeName)); }
  rpc::TlsFiles client(const std::string& name) { return files(rpc::Subject::Kind::kClient, name); }
  // With the purposes and the host of a node, and another name.
  rpc::TlsFiles server(const std::string& name) { return files(rpc::Subject::Kind::kNode, name); }

 private:
  rpc::TlsFiles files(rpc::Subject::Kind kind, const std::string& name) {
    const std::string stem = directory_ + "/" + name;
    rpc::save(rpc::issue({kind, name, {}, {"127.0.0.1"}, 1}, &ca_), stem);
    return {directory_ + "/ca.crt", stem + ".crt", stem + ".key", name == rpc::kNodeName};
  }

  std::string directory_ = "/tmp/holdfast-certificates-XXXXXX";
  rpc::Issued ca_;
};

}  // namespace holdfast::test
