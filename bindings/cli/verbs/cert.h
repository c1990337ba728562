// The parts of `lockctl cert` that `lockctl init` uses too.
#pragma once

#include <cstdint>
#include <string>

#include "bindings/cli/verb.h"
#include "rpc/tls/certificate_issue.h"

namespace holdfast::cli {

constexpr uint64_t kCaDays = 7300, kCertificateDays = 3650;

std::string new_ca_name();
// Throws a UsageError that begins with `what`.
void check_client_name(const char* what, const std::string& name);
// The name of its files, without .crt and .key.
std::string file_stem(const rpc::Subject& subject);
// Reports the action's TlsFileError as a Failure.
Action reading_files(Action action);

}  // namespace holdfast::cli
