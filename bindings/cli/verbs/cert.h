// The parts of `lockctl cert` that `lockctl init` uses too.
#pragma once

#include <cstdint>
#include <string>

#include "bindings/cli/verb.h"
#include "rpc/tls/certificate_issue.h"

namespace holdfast::cli {

constexpr uint64_t kCaDays = 7300, kCertificateDays = 3650;

std::string new_ca_name();
// Throws a UsageError that begins with `what` if `name` is not a valid client name.
void check_client_name(const char* what, const std::string& name);
// The base name of the subject's files, without .crt or .key.
std::string file_stem(const rpc::Subject& subject);
// Wraps `action` so that it reports a TlsFileError as a Failure.
Action reading_files(Action action);

}  // namespace holdfast::cli
