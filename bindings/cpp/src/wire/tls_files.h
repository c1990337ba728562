// A client's TLS files, loaded once for all cells of a process that name the same ones.
#pragma once

#include <holdfast/holdfast.h>

#include <memory>
#include <string>

#include "rpc/tls/credentials.h"

namespace holdfast::client {

// A file that says where the cell is, or who the client is, can't be used.
Error bad_setup(const std::string& why);

// Null without a CA. Throws Error. Use it only under without_fork() (fork.h).
std::shared_ptr<rpc::Credentials> load_credentials(const TlsOptions& options,
                                                   bool key_may_be_readable = false);

}  // namespace holdfast::client
