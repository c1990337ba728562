// Loads a client's TLS files. Cell objects of one process that use the same files share them.
#pragma once

#include <holdfast/holdfast.h>

#include <memory>
#include <string>

#include "rpc/tls/credentials.h"

namespace holdfast::client {

// The error for an unusable client configuration, such as an invalid client.toml or TLS file.
Error bad_setup(const std::string& why);

// Returns null if no CA is set. Throws Error. Use the result only under without_fork() (fork.h).
std::shared_ptr<rpc::Credentials> load_credentials(const TlsOptions& options,
                                                   bool key_may_be_readable = false);

}  // namespace holdfast::client
