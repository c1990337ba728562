// lockctl init: writes the files of a new cell with mTLS, and prints the commands that start it.
#include <strings.h>

#include <algorithm>
#include <cctype>
#include <filesystem>
#include <memory>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/init/founders.h"
#include "bindings/cli/init/install_text.h"
#include "bindings/cli/init/new_folders.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "bindings/cli/verbs/cert.h"
#include "rpc/json/writer.h"
#include "rpc/manual.h"
#include "rpc/proof.h"
#include "rpc/tls/certificate_issue.h"

namespace holdfast::cli {
namespace {

struct InitOptions {
  std::vector<std::string> hosts;
  std::string out = "holdfast-cell";
  std::string admin = "admin";

  std::string folder(const std::string& name) const {
    // scp would read a leading dash as an option, and the text before a colon as a host.
    const bool misleads = out.starts_with('-') || out.find(':') < out.find('/');
    return std::filesystem::path(misleads ? "./" + out : out) / name;
  }
  rpc::Subject administrator() const {
    return {.kind = rpc::Subject::Kind::kClient, .name = admin, .days = kCertificateDays};
  }
};

// -- the files ------------------------------------------------------------------------------------

void check_folder_names(const InitOptions& options, const Founders& founders) {
  const std::string& admin = options.admin;
  check_client_name("--admin", admin);
  if (admin.contains('/') || admin.starts_with('.') || admin.starts_with('-')) {
    throw UsageError(
        fmt::format("--admin: '{}' is also used as a directory name, so it "
                    "can't contain a slash, or begin with . or -",
                    admin));
  }
  // Some file systems are case-insensitive.
  const auto same = [](const std::string& a, const std::string& b) {
    return strcasecmp(a.c_str(), b.c_str()) == 0;
  };
  if (same(admin, "ca"))
    throw UsageError("--admin: 'ca' is reserved for the CA's directory: choose another name");
  for (const rpc::Address& founder : founders) {
    if (same(founder.host, "ca")) {
      throw UsageError(
          "HOST: 'ca' is reserved for the CA's directory: use the host's full name or its address");
    }
    if (same(founder.host, admin)) {
      throw UsageError(
          fmt::format("HOST: '{}' is also the name of the administrator's "
                      "directory: choose another name with --admin",
                      founder.host));
    }
  }
}

void check_folders_are_new(const InitOptions& options, const Founders& founders) {
  std::vector<std::string> names{"ca", options.admin};
  for (const rpc::Address& founder : founders) names.push_back(founder.host);
  for (const std::string& name : names) {
    std::error_code ignored;  // creating the directories reports any error
    if (!exists(std::filesystem::symlink_status(options.folder(name), ignored))) continue;
    throw Failure(
        kExitNo, "conflict",
        fmt::format(
            "'{}' exists already, and nothing was written. For another cell, choose another "
            "directory with --out; to add a node, see {}",
            options.folder(name), rpc::manual_page("membership.md")));
  }
}

void write_cell_folders(const InitOptions& options, const Founders& founders) {
  NewFolders folders;
  const rpc::Issued ca = rpc::issue({.name = new_ca_name(), .days = kCaDays}, nullptr);
  folders.add(options.folder("ca"), 0700);
  rpc::save(ca, options.folder("ca") + "/ca");
  // The directory is world-readable, and only the key file is private, because copying the
  // directory to /etc/holdfast may copy its mode too.
  const auto add_folder = [&](const std::string& name, const rpc::Subject& subject) {
    std::filesystem::path folder = options.folder(name);
    folders.add(folder, 0755);
    rpc::save_certificate(*ca.certificate, folder / "ca.crt");
    rpc::save(rpc::issue(subject, &ca), folder / file_stem(subject));
    return folder;
  };
  for (size_t i = 0; i < founders.size(); ++i) {
    const rpc::Subject node{.kind = rpc::Subject::Kind::kNode,
                            .name = std::string(rpc::kNodeName),
                            .hosts = {founders[i].host},
                            .days = kCertificateDays};
    const auto folder = add_folder(founders[i].host, node);
    write_new_file(folder / "install.sh", kInstallScript, 0755);
    write_new_file(folder / "holdfastd.toml", node_settings(founders, i, file_stem(node)), 0644);
  }
  const rpc::Subject admin = options.administrator();
  write_new_file(add_folder(options.admin, admin) / "client.toml",
                 client_settings(founders, file_stem(admin)), 0644);
  folders.keep();
}

// -- the remaining commands -----------------------------------------------------------------------

std::string shell_word(const std::string& text) {
  const auto is_plain = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
           std::string_view("@=:,./_-").contains(c);
  };
  if (std::ranges::all_of(text, is_plain)) return text;
  std::string word = "'";
  for (const char c : text) word += c == '\'' ? "'\\''" : std::string(1, c);
  return word + "'";
}

std::vector<std::string> starting_commands(const InitOptions& options, const Founders& founders) {
  std::vector<std::string> commands;
  for (const rpc::Address& founder : founders) {
    const std::string& host = founder.host;
    const std::string folder = shell_word(options.folder(host));
    if (is_on_loopback(founder)) {
      commands.push_back(fmt::format(
          "holdfastd --config {0}/holdfastd.toml --data-dir {0}/data 2>{0}/log &", folder));
      continue;
    }
    const std::string target = !host.contains(':') ? host : "[" + host + "]";
    commands.push_back(fmt::format("scp -r {} {}", folder, shell_word("root@" + target + ":")));
    commands.push_back(fmt::format("ssh root@{0} sh {0}/install.sh", host));
  }
  return commands;
}

// The exported variables override every client.toml, and no other cell has this CA. So these
// commands can't change the access rules of another cell that the operator uses.
std::vector<std::string> securing_commands(const InitOptions& options, const Founders& founders) {
  std::string endpoints;
  for (const rpc::Address& each : founders) {
    endpoints += (endpoints.empty() ? "" : ",") + each.text();
  }
  const auto file = [folder = options.folder(options.admin)](const std::string& name) {
    return (folder.starts_with('/') ? "" : "$PWD/") + shell_word(folder + "/" + name);
  };
  const std::string stem = file_stem(options.administrator());
  std::vector<std::string> commands{
      fmt::format("export HOLDFAST_ENDPOINTS={} \\\n  HOLDFAST_CACERT={} \\\n"
                  "  HOLDFAST_CERT={} \\\n  HOLDFAST_KEY={}",
                  shell_word(endpoints), file("ca.crt"), file(stem + ".crt"), file(stem + ".key")),
      fmt::format("lockctl --timeout 1m acl set {} '' admin", shell_word(options.admin)),
      "lockctl acl enable", "lockctl acl ls"};
  return commands;
}

void print_commands(Output& out, const char* heading, const std::vector<std::string>& commands) {
  out.line("");
  out.line(heading);
  const std::string text = fmt::format("{}\n", fmt::join(commands, "\n"));
  for (std::string_view rest = text; !rest.empty(); rest.remove_prefix(rest.find('\n') + 1)) {
    out.line("  " + printable(rest.substr(0, rest.find('\n'))));
  }
}

std::string init_to_json(const InitOptions& options, const Founders& founders) {
  rpc::JsonWriter out;
  out.begin_object().text("ca", options.folder("ca")).text("admin", options.folder(options.admin));
  out.begin_array("nodes");
  for (size_t i = 0; i < founders.size(); ++i) {
    out.begin_object().count("id", i + 1).text("address", founders[i].text());
    out.text("folder", options.folder(founders[i].host)).end_object();
  }
  std::vector<std::string> commands = starting_commands(options, founders);
  for (const std::string& each : securing_commands(options, founders)) commands.push_back(each);
  return out.end_array().texts("commands", commands).end_object().take();
}

int init_cell(Context& context, const InitOptions& options) {
  const Founders founders = parse_founders(options.hosts);
  check_folder_names(options, founders);
  check_folders_are_new(options, founders);
  write_cell_folders(options, founders);
  const bool is_trial = std::ranges::all_of(founders, is_on_loopback);
  if (!is_trial && std::ranges::any_of(founders, is_on_loopback)) {
    note_unless_quiet(
        context,
        "a node on loopback can't be reached from other machines: run init again with "
        "that host's network address and a new --out directory");
  }
  Output& out = context.out;
  if (context.globals.json) {
    out.line(init_to_json(options, founders));
    return kExitDone;
  }
  out.line(printable(fmt::format("Wrote a CA, and a directory for each host and for {}, to {}",
                                 options.admin, options.folder(""))));
  out.line(printable(fmt::format("Keep {}/ca.key private: it can impersonate any node or client.",
                                 options.folder("ca"))));
  print_commands(out,
                 is_trial ? "Start the nodes on this machine:"
                          : "Install the packages holdfastd and lockctl on each host. Then run:",
                 starting_commands(options, founders));
  print_commands(out, "Enable access control. Until then, any certificate gives full access:",
                 securing_commands(options, founders));
  out.line("");
  out.line("For clients, monitoring and backups, see " + rpc::manual_page("production.md") + ".");
  return kExitDone;
}

}  // namespace

void add_init(Verbs& verbs) {
  auto options = std::make_shared<InitOptions>();
  CLI::App* app =
      verbs.add("init", "Write the configuration and certificates of a new cell",
                "Writes DIR/ca, DIR/HOST with holdfastd.toml for each host, and DIR/NAME with\n"
                "client.toml for the administrator. Each directory includes its certificates, and\n"
                "can be copied anywhere. Prints the commands that start the cell;\n"
                "the manual's production.md explains them. lockctl contacts no host. If one of\n"
                "the directories exists, lockctl writes nothing and exits 1.\n"
                "\nExample:\n"
                "  lockctl init lock1 lock2 lock3");
  add_texts(app, "HOST", options->hosts,
            "The HOST[:PORT] that clients use for each of the 1, 3 or 5 nodes (default port 7420)")
      .required();
  add_text(app, "--out", options->out, "The output directory (default holdfast-cell)")
      .type_name("DIR");
  add_text(app, "--admin", options->admin, "The name of the first administrator (default admin)")
      .type_name("NAME");
  verbs.on(app,
           reading_files([options](Context& context) { return init_cell(context, *options); }));
}

}  // namespace holdfast::cli
