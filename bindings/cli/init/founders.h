// The hosts of a new cell: which ones `lockctl init` takes, and the configuration of each.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "rpc/address.h"

namespace holdfast::cli {

using Founders = std::vector<rpc::Address>;  // in the order of their ids, from 1

// Each is HOST or HOST:PORT. No name is looked up. Throws UsageError.
Founders parse_founders(const std::vector<std::string>& typed);

bool is_on_loopback(const rpc::Address& founder);

// holdfastd.toml and client.toml. Both name ca.crt, STEM.crt and STEM.key beside them.
std::string node_settings(const Founders& founders, size_t index, const std::string& stem);
std::string client_settings(const Founders& founders, const std::string& stem);

}  // namespace holdfast::cli
