// Parses the hosts of a new cell for `lockctl init`, and generates their configuration files.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "rpc/address.h"

namespace holdfast::cli {

using Founders = std::vector<rpc::Address>;  // in the order of their ids, from 1

// Each argument is HOST or HOST:PORT. Does no DNS lookups. Throws UsageError.
Founders parse_founders(const std::vector<std::string>& typed);

bool is_on_loopback(const rpc::Address& founder);

// The contents of holdfastd.toml and client.toml. Both refer to ca.crt, STEM.crt and STEM.key.
std::string node_settings(const Founders& founders, size_t index, const std::string& stem);
std::string client_settings(const Founders& founders, const std::string& stem);

}  // namespace holdfast::cli
