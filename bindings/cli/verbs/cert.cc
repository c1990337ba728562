// lockctl cert: creates and shows a cell's CA and its node and client certificates, offline.
#include "bindings/cli/verbs/cert.h"

#include <algorithm>
#include <cctype>
#include <filesystem>
#include <fstream>
#include <memory>
#include <random>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "lockcore/locks/validate.h"
#include "rpc/address.h"
#include "rpc/json/writer.h"
#include "rpc/limits.h"
#include "rpc/manual.h"
#include "rpc/proof.h"
#include "rpc/tls/certificate.h"
#include "rpc/tls/certificate_issue.h"

namespace holdfast::cli {
namespace {

namespace fs = std::filesystem;
using rpc::Issued;
using rpc::Subject;

constexpr uint64_t kMaxDays = 36500;

struct CertOptions {
  Subject subject;
  std::string out = ".";
  std::string ca;  // empty: `out` if it has a CA, else the current directory
};

// -- showing --------------------------------------------------------------------------------------

const char* kind_of(X509& certificate, const rpc::Certificate& read) {
  if (read.principal.name == rpc::kNodeName) return "node";
  return X509_check_ca(&certificate) != 0 ? "ca" : "client";
}

// `key_file` is empty unless the certificate was just created.
std::string certificate_to_json(X509& certificate, const std::string& file,
                                const std::string& key_file) {
  const rpc::Certificate read = rpc::read_certificate(certificate);
  rpc::JsonWriter out;
  out.begin_object().text("file", file);
  if (!key_file.empty()) out.text("keyFile", key_file);
  return out.text("kind", kind_of(certificate, read))
      .text("name", read.principal.name)
      .texts("groups", read.principal.groups)
      .texts("hosts", rpc::hosts_of(certificate))
      .text("issuer", rpc::issuer_of(certificate))
      .text("fingerprint", read.principal.certificate)
      .large("validFrom", read.begins_ms)
      .large("expiresAt", read.expires_ms)
      .text("fault", read.fault)
      .end_object()
      .take();
}

void print_certificate(Output& out, X509& certificate) {
  const rpc::Certificate read = rpc::read_certificate(certificate);
  const auto row = [&out](const char* label, const std::string& value) {
    if (!value.empty()) out.line(fmt::format("{:<13}{}", label, printable(value)));
  };
  row("kind", kind_of(certificate, read));
  row("name", read.fault.empty() ? read.principal.name : "none that a cell accepts: " + read.fault);
  row("groups", fmt::format("{}", fmt::join(read.principal.groups, " ")));
  row("hosts", fmt::format("{}", fmt::join(rpc::hosts_of(certificate), " ")));
  row("issuer", rpc::issuer_of(certificate));
  row("valid from", rpc::utc_text(read.begins_ms));
  row(read.expires_ms < wall_now_ms() ? "expired" : "expires", rpc::utc_text(read.expires_ms));
  row("fingerprint", read.principal.certificate);
}

int show(Context& context, const std::string& file) {
  bool is_first = true;
  for (const rpc::OwnedX509& certificate : rpc::read_certificates(file)) {
    if (context.globals.json) {
      context.out.line(certificate_to_json(*certificate, file, {}));
      continue;
    }
    if (!std::exchange(is_first, false)) context.out.line("");
    print_certificate(context.out, *certificate);
  }
  return kExitDone;
}

// -- making ---------------------------------------------------------------------------------------

bool has_ca(const fs::path& directory) {
  std::error_code ignored;
  return fs::exists(directory / "ca.crt", ignored) || fs::exists(directory / "ca.key", ignored);
}

int64_t end_of(X509& certificate) {
  return rpc::read_certificate(certificate).expires_ms;
}

Issued read_ca(const CertOptions& options) {
  const fs::path directory = !options.ca.empty()   ? options.ca
                             : has_ca(options.out) ? options.out
                                                   : ".";
  if (!has_ca(directory)) {
    throw UsageError(
        fmt::format("there is no ca.crt and ca.key in '{}': create them with `lockctl "
                    "cert ca`, or specify their directory with --ca",
                    options.ca.empty() ? options.out : options.ca));
  }
  Issued ca{nullptr, rpc::read_private_key(directory / "ca.key")};
  // During a CA rotation the file has two certificates. If both match the key, use the one that
  // expires last.
  for (rpc::OwnedX509& each : rpc::read_certificates(directory / "ca.crt")) {
    if (X509_check_private_key(each.get(), ca.key.get()) != 1) continue;
    if (!ca.certificate || end_of(*each) > end_of(*ca.certificate))
      ca.certificate = std::move(each);
  }
  if (!ca.certificate) {
    throw rpc::TlsFileError(
        fmt::format("ca.key is not the key of ca.crt in {}", directory.string()));
  }
  if (const int64_t end_ms = end_of(*ca.certificate); end_ms < wall_now_ms()) {
    throw rpc::TlsFileError(
        fmt::format("the CA in '{}' expired on {}, so certificates that it signs would be "
                    "invalid: create a new CA with `lockctl cert ca --out DIR`, and "
                    "rotate it as described in {}",
                    directory.string(), rpc::utc_text(end_ms), rpc::manual_page("security.md")));
  }
  return ca;
}

// A replaced certificate stays valid, and banning it takes its fingerprint.
void keep_replaced(Context& context, const std::string& file) {
  std::ifstream replaced(file);
  if (replaced.peek() == std::ifstream::traits_type::eof()) return;
  const std::string archive = file + ".old";
  if (!(std::ofstream(archive, std::ios::app) << replaced.rdbuf() << std::endl)) {
    throw rpc::TlsFileError(fmt::format("can't copy {} to {}", file, archive));
  }
  note_unless_quiet(context, fmt::format("the replaced certificate stays valid unless you ban it: "
                                         "`lockctl cert show {}` prints its fingerprint",
                                         printable(archive)));
}

int make(Context& context, const CertOptions& options, const Issued* ca) {
  const Issued made = rpc::issue(options.subject, ca);
  std::error_code ignored;  // saving the files reports any error
  fs::create_directories(options.out, ignored);
  const std::string stem = (fs::path(options.out) / file_stem(options.subject)).lexically_normal();
  keep_replaced(context, stem + ".crt");
  rpc::save(made, stem);
  if (ca != nullptr && end_of(*ca->certificate) < end_of(*made.certificate)) {
    note_unless_quiet(
        context, "the CA expires before this certificate, so the certificate is valid only until " +
                     rpc::utc_text(end_of(*ca->certificate)));
  }
  if (context.globals.json) {
    context.out.line(certificate_to_json(*made.certificate, stem + ".crt", stem + ".key"));
  } else {
    context.out.line(printable(stem + ".crt"));
    context.out.line(printable(stem + ".key"));
  }
  return kExitDone;
}

int make_ca(Context& context, CertOptions& options) {
  if (has_ca(options.out)) {
    throw Failure(kExitNo, "conflict",
                  fmt::format("'{}' has a CA already, and replacing it would invalidate its "
                              "certificates: choose another directory with --out",
                              options.out));
  }
  options.subject.name = new_ca_name();
  return make(context, options, nullptr);
}

// Validates a host, and returns it as a certificate stores it: without brackets or a port.
std::string checked_host(const std::string& typed) {
  std::string why;
  const bool is_bare_v6 = std::ranges::count(typed, ':') > 1 && !typed.starts_with('[');
  const bool is_wildcard = typed.starts_with("*.");
  const auto address = rpc::parse_address(
      is_bare_v6 ? "[" + typed + "]" : typed.substr(is_wildcard ? 2 : 0), why, 1);
  const auto fits = [](unsigned char c) {
    return std::isalnum(c) != 0 ||
           std::string_view(".-_:").find(static_cast<char>(c)) != ~size_t{0};
  };
  if (!address || address->kind != rpc::Address::Kind::kTcp ||
      !std::ranges::all_of(address->host, fits)) {
    throw UsageError(fmt::format("HOST: '{}' is neither a DNS name nor an IP address", typed));
  }
  std::string host = (is_wildcard ? "*." : "") + address->host;
  if (const std::string fault = rpc::fault_of_wildcard(host); !fault.empty()) {
    throw UsageError("HOST: " + fault);
  }
  return host;
}

int make_node(Context& context, CertOptions& options) {
  options.subject.name = rpc::kNodeName;
  for (std::string& host : options.subject.hosts) host = checked_host(host);
  const Issued ca = read_ca(options);
  return make(context, options, &ca);
}

void check_name(const char* what, const std::string& name) {
  const std::string fault = locks::is_utf8(name) ? rpc::fault_of_name(name) : "is not valid UTF-8";
  if (!fault.empty()) throw UsageError(fmt::format("{}: '{}' {}", what, name, fault));
}

int make_client(Context& context, CertOptions& options) {
  Subject& subject = options.subject;
  check_client_name("NAME", subject.name);
  for (std::string& group : subject.groups) {
    if (group.starts_with('@')) group.erase(0, 1);  // accept the syntax of access rules
    check_name("--group", group);
  }
  if (subject.groups.size() > rpc::kMaxCertificateGroups) {
    throw UsageError(fmt::format("--group: at most {} are allowed", rpc::kMaxCertificateGroups));
  }
  const Issued ca = read_ca(options);
  return make(context, options, &ca);
}

std::shared_ptr<CertOptions> add_maker(Verbs& verbs, CLI::App* app, Subject::Kind kind,
                                       int (*maker)(Context&, CertOptions&)) {
  const bool is_ca = kind == Subject::Kind::kCa;
  auto options = std::make_shared<CertOptions>();
  options->subject = {.kind = kind, .days = is_ca ? kCaDays : kCertificateDays};
  add_text(app, "--out", options->out, "The output directory (default: the current directory)")
      .type_name("DIR");
  if (!is_ca) {
    add_text(app, "--ca", options->ca,
             "The directory with ca.crt and ca.key (default: --out if they "
             "are there, otherwise the current directory)")
        .type_name("DIR");
  }
  add_count(app, "--days", options->subject.days, 1, kMaxDays,
            is_ca ? "The validity period in days (default 7300)"
                  : "The validity period in days (default 3650)");
  verbs.on(app,
           reading_files([options, maker](Context& context) { return maker(context, *options); }));
  return options;
}

}  // namespace

// Each CA gets a unique name, so that an error can say which one signed a certificate.
std::string new_ca_name() {
  return fmt::format("Holdfast CA {:08x}", std::random_device()());
}

void check_client_name(const char* what, const std::string& name) {
  check_name(what, name);
  if (name != rpc::kNodeName) return;
  throw UsageError(fmt::format(
      "{}: this name is reserved for nodes; create their certificates with `cert node`", what));
}

std::string file_stem(const Subject& subject) {
  if (subject.kind == Subject::Kind::kCa) return "ca";
  if (subject.kind == Subject::Kind::kNode) {
    std::string stem = "node-" + subject.hosts.front();
    std::ranges::replace(stem, '*', '_');
    return stem;
  }
  // A client's files must not replace those of the CA or of a node.
  const bool is_taken = subject.name == "ca" || subject.name.starts_with("node-");
  std::string stem = (is_taken ? "client-" : "") + subject.name;
  std::ranges::replace(stem, '/', '_');
  return stem;
}

Action reading_files(Action action) {
  return [action = std::move(action)](Context& context) {
    try {
      return action(context);
    } catch (const rpc::TlsFileError& error) {
      throw Failure(kExitIo, "invalidArgument", error.what());
    }
  };
}

void add_cert(Verbs& verbs) {
  CLI::App* group = verbs.add_group("cert", "Create and show certificates for mTLS",
                                    "These commands work offline. Any other CA works as well: see\n"
                                    "the manual's tls.md.\n"
                                    "\nExample:\n"
                                    "  lockctl cert ca\n"
                                    "  lockctl cert node node1.example.org\n"
                                    "  lockctl cert client alice --group billing");
  CLI::App* app = verbs.add_under(
      group, "ca", "Create a cell's CA: ca.crt and ca.key",
      "Every node and client gets ca.crt. Keep ca.key away from all of them: whoever\n"
      "has it can impersonate any node or client. If the directory has a CA already,\n"
      "lockctl writes nothing and exits 1.\n"
      "\nExample:\n"
      "  lockctl cert ca --out certs");
  add_maker(verbs, app, Subject::Kind::kCa, make_ca);

  app = verbs.add_under(
      group, "node", "Create a node's certificate: node-HOST.crt and node-HOST.key",
      "List every host name or address that clients use for the node: its advertised\n"
      "address, a load balancer, or localhost for a tunnel. The files are named after the\n"
      "first HOST. A replaced certificate is appended to node-HOST.crt.old.\n"
      "\nExample:\n"
      "  lockctl cert node node1.example.org 10.0.0.1 --out certs");
  auto options = add_maker(verbs, app, Subject::Kind::kNode, make_node);
  add_texts(app, "HOST", options->subject.hosts, "DNS names and IP addresses").required();

  app = verbs.add_under(
      group, "client", "Create a client's certificate: NAME.crt and NAME.key",
      "Access rules refer to the client as NAME, and to each group as @G. A replaced\n"
      "certificate is appended to NAME.crt.old.\n"
      "\nExample:\n"
      "  lockctl cert client alice --group billing --out certs");
  options = add_maker(verbs, app, Subject::Kind::kClient, make_client);
  add_text(app, "NAME", options->subject.name, "The client's name: up to 64 bytes, without a colon")
      .required();
  add_texts(app, "--group", options->subject.groups, "A group of the client; may be repeated")
      .type_name("G");

  app = verbs.add_under(
      group, "show", "Show the certificates in a file",
      "To ban a certificate, use its fingerprint in an access rule (see `acl set`).\n"
      "\nExample:\n"
      "  lockctl cert show certs/alice.crt");
  auto file = std::make_shared<std::string>();
  add_text(app, "FILE", *file, "A certificate file in PEM format").required();
  verbs.on(app, reading_files([file](Context& context) { return show(context, *file); }));
}

}  // namespace holdfast::cli
