// The table of settings, and their values as written in flags, environment and file.
//
// One table gives all three their names: --data-dir, HOLDFASTD_DATA_DIR, data-dir = "...".
#pragma once

#include <array>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast::daemon {

enum class SettingKind : uint8_t { kText, kNumber, kDuration, kList, kBoolean };

struct Setting {
  std::string_view key;
  SettingKind kind;
  std::string_view placeholder;  // empty: the flag takes no value
  std::string_view help;
};

constexpr std::array<Setting, 24> kSettings{{
    {"id", SettingKind::kNumber, "N",
     "This node's permanent ID; never reuse it for another node (default 1)"},
    {"name", SettingKind::kText, "NAME", "This node's name, for people (default node-ID)"},
    {"data-dir", SettingKind::kText, "DIR",
     "Where the cell's state lives (default /var/lib/holdfast as root, else "
     "$XDG_STATE_HOME/holdfast)"},
    {"listen", SettingKind::kList, "HOST:PORT|unix:PATH",
     "Where to listen for clients and peers; may be repeated (default: this node's address in "
     "--cluster, else a unix socket and 127.0.0.1:7420)"},
    {"advertise", SettingKind::kText, "HOST:PORT",
     "The address at which other nodes and clients reach this node (default: its address in "
     "--cluster, else the first --listen)"},
    {"cluster", SettingKind::kList, "ID=HOST:PORT,...",
     "The 1, 3 or 5 nodes that bootstrap the cell, the same list on each (default on "
     "loopback: this node alone)"},
    {"join", SettingKind::kList, "HOST:PORT,...",
     "Nodes of an existing cell, which this node joins as a learner if its data directory is "
     "empty"},
    {"http", SettingKind::kText, "HOST:PORT",
     "Serve /metrics, /livez and /readyz at this address, without authentication (default: "
     "disabled)"},
    {"http-api", SettingKind::kBoolean, "true|false",
     "Serve the HTTP API and the console on the --listen addresses (default true)"},
    {"http-hosts", SettingKind::kList, "NAME,...",
     "Additional Host header values to accept in HTTP requests without TLS, such as a load "
     "balancer's name"},
    {"max-connections", SettingKind::kNumber, "N",
     "Maximum number of open client connections (default 20000)"},
    {"tls", SettingKind::kText, "MODE",
     "off, optional (TLS and plaintext on one port) or required; in a running cell, set optional "
     "on every node before switching between off and required (default on loopback: off)"},
    {"cacert", SettingKind::kText, "FILE", "File with the cell's CA certificates, for mTLS"},
    {"cert", SettingKind::kText, "FILE", "This node's certificate, from `lockctl cert node`"},
    {"key", SettingKind::kText, "FILE", "The private key of this node's certificate"},
    {"key-may-be-readable", SettingKind::kBoolean, "",
     "Use the key even if its file is world-readable, as in a mounted secret"},
    {"node-names", SettingKind::kList, "NAME,...",
     "Certificate names that identify nodes rather than clients (default holdfast-node)"},
    {"heartbeat", SettingKind::kDuration, "DURATION",
     "The time between a leader's heartbeats (default 50ms)"},
    {"election", SettingKind::kDuration, "DURATION",
     "How long to wait for the leader before an election; at least 4 heartbeats (default 500ms)"},
    {"log-slots", SettingKind::kNumber, "N",
     "Log entries to retain so that nodes can catch up after an outage; 4 times as many "
     "while a node needs them (default 100000)"},
    {"log-bytes", SettingKind::kNumber, "BYTES",
     "Bytes of log entries to retain so that nodes can catch up (default 67108864)"},
    {"scrub-interval", SettingKind::kDuration, "DURATION",
     "How often to check the databases for corruption (default 6h)"},
    {"log-level", SettingKind::kText, "LEVEL", "trace, debug, info, warn or error (default info)"},
    {"log-format", SettingKind::kText, "FORMAT", "text or json (default text)"},
}};

// A value as somebody wrote it, and where: "--id", "HOLDFASTD_ID", "/etc/x.toml:3: id".
struct Given {
  std::vector<std::string> values;
  std::string origin;
  bool by_flag = false;
  std::string file = {};  // the file that has the value; empty: a flag or a variable
};
using GivenSettings = std::map<std::string, Given, std::less<>>;

struct Problem {
  std::string text;
  bool usage = false;  // of the command line itself: exit 2, not 78
};

struct CommandLine {
  GivenSettings settings;
  std::string config_file;  // empty: not given
  bool check_config = false;
  bool force_new_cell = false;
  std::vector<uint64_t> lost;
  std::optional<std::string> longest_ttl;
  bool give_up_cell = false;
  bool version = false;
  std::string help;  // not empty: asked for
};

CommandLine read_flags(int argc, const char* const* argv, std::vector<Problem>& problems);

// `config_file` is filled from HOLDFASTD_CONFIG.
GivenSettings read_environment(const char* const* environment, std::string& config_file,
                               std::vector<Problem>& problems);

GivenSettings read_file(const std::string& path, std::vector<Problem>& problems);
// The text of a file that would bring these settings about.
std::string write_as_file(const GivenSettings& settings);

}  // namespace holdfast::daemon
