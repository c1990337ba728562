// lockctl key: small keys with values.
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/names.h"
#include "bindings/cli/text/stdin_text.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "lockcore/base/limits.h"

namespace holdfast::cli {
namespace {

constexpr size_t kShownBytes = 60;  // of a value in a listing

// -- get ------------------------------------------------------------------------------------------

struct GetOptions {
  std::string key;
  bool stale = false;
  bool anywhere = false;
  bool raw = false;
};

int get(Context& context, const GetOptions& options) {
  AsOf as_of;
  const auto pair = context.connect().get(options.key, {options.stale, options.anywhere}, &as_of);
  if (options.stale || options.anywhere) {
    context.verbose("as of revision " + std::to_string(as_of.revision) + ", " +
                    std::to_string(as_of.age_ms) + " ms old");
  }
  if (!pair) {
    if (!context.globals.quiet)
      context.complain("notHeld", "there is no key " + shown_name(options.key));
    return kExitNo;
  }
  if (options.raw) {
    context.out.write(for_stdout(pair->value));
  } else {
    context.out.line(context.globals.json ? to_json(*pair) : for_stdout(pair->value));
  }
  return kExitDone;
}

void add_get(Verbs& verbs, CLI::App* group) {
  auto options = std::make_shared<GetOptions>();
  CLI::App* app =
      verbs.add_under(group, "get", "Print the value of a key",
                      "Prints the value and a newline. Exit 1 if there is no such key.\n"
                      "\nExamples:\n"
                      "  lockctl key get billing/leader\n"
                      "  lockctl key get --raw billing/logo >logo.png");
  add_key(app, options->key, "The name of the key");
  add_flag(app, "--raw", options->raw, "Print only the value's bytes, without a trailing newline");
  add_flag(
      app, "--stale", options->stale,
      "Read possibly stale data from any node, even without a majority; -v prints the data's age");
  add_flag(
      app, "--anywhere", options->anywhere,
      "Read from any node; that node first confirms with the leader that its data is up to date")
      .excludes("--stale");
  verbs.on(app, [options](Context& context) { return get(context, *options); });
}

// -- put ------------------------------------------------------------------------------------------

struct PutTyped {
  std::string key;
  std::string value = "-";
  std::string lease;
  bool sequential = false;
  std::string lock;
  uint64_t token = 0;
  std::optional<uint64_t> revision;
};

PutOptions put_options(const PutTyped& typed) {
  PutOptions options{typed.lease, typed.sequential, std::nullopt};
  if (typed.lock.empty() != (typed.token == 0)) {
    throw UsageError("--if-held and --token go together: specify both or neither");
  }
  if (!typed.lock.empty()) options.guard = Compare::holds(typed.lock, typed.token);
  if (typed.revision) {
    options.guard = Compare::revision(typed.key, Relation::equal, *typed.revision);
  }
  return options;
}

int put(Context& context, const PutTyped& typed) {
  const PutOptions options = put_options(typed);
  const std::string value = typed.value == "-" ? read_all("-", base::kMaxValueBytes) : typed.value;
  try {
    const KeyValue pair = context.connect().put(typed.key, value, options);
    context.out.line(context.globals.json ? to_json(pair)
                                          : "key=" + for_stdout(pair.key) +
                                                " revision=" + std::to_string(pair.revision));
  } catch (const Error& error) {
    if (error.code() != Code::conflict) throw;
    if (!context.globals.quiet) context.complain(error);
    return kExitNo;
  }
  return kExitDone;
}

void add_put(Verbs& verbs, CLI::App* group) {
  auto typed = std::make_shared<PutTyped>();
  CLI::App* app = verbs.add_under(
      group, "put", "Set a key",
      "Prints key=... revision=... If a condition such as --if-held is not met, lockctl\n"
      "leaves the key unchanged and exits 1.\n"
      "\nExamples:\n"
      "  lockctl key put billing/leader host:1 --if-held billing/ledger --token 4711\n"
      "  lockctl key put jobs/ 'rotate logs' --sequential");
  add_key_prefix(app, typed->key, "The name of the key");
  add_text(app, "VALUE", typed->value, "The value, up to 64 KiB; read from stdin if omitted or -")
      .type_name("");
  add_text(app, "--lease", typed->lease, "Delete the key when this lease expires or is closed")
      .type_name("ID");
  add_flag(app, "--sequential", typed->sequential,
           "Append a unique, increasing ten-digit number to KEY");
  add_text(app, "--if-held", typed->lock, "Write only if this lock is held with --token")
      .type_name("LOCK");
  add_count(app, "--token", typed->token, 1, UINT64_MAX, "The token for --if-held");
  add_count(app, "--if-revision", typed->revision, 0, UINT64_MAX,
            "Write only if the key's revision is N; 0 means that the key must not exist")
      .excludes("--if-held");
  verbs.on(app, [typed](Context& context) { return put(context, *typed); });
}

// -- del and ls -----------------------------------------------------------------------------------

void add_del(Verbs& verbs, CLI::App* group) {
  auto key = std::make_shared<std::string>();
  CLI::App* app = verbs.add_under(group, "del", "Delete a key",
                                  "Exit 1 if there was no such key.\n"
                                  "\nExample:\n"
                                  "  lockctl key del billing/leader");
  add_key(app, *key, "The name of the key");
  verbs.on(app, [key](Context& context) {
    if (context.connect().remove(*key)) return kExitDone;
    if (!context.globals.quiet) context.complain("notHeld", "there is no key " + shown_name(*key));
    return kExitNo;
  });
}

std::string shown(const std::string& value) {
  return value.size() <= kShownBytes ? value : value.substr(0, kShownBytes) + "...";
}

struct LsOptions {
  std::string prefix;
  bool stale = false;
  bool anywhere = false;
};

int ls(Context& context, const LsOptions& options) {
  AsOf as_of;
  const std::vector<KeyValue> keys =
      context.connect().keys(options.prefix, {options.stale, options.anywhere}, &as_of);
  if (options.stale || options.anywhere) {
    context.verbose("as of revision " + std::to_string(as_of.revision) + ", " +
                    std::to_string(as_of.age_ms) + " ms old");
  }
  if (context.globals.json) {
    for (const KeyValue& pair : keys) context.out.line(to_json(pair));
    return kExitDone;
  }
  context.out.page();
  Table table({"KEY", "VALUE", "REVISION", "VERSION", "LEASE"});
  for (const KeyValue& pair : keys) {
    table.row({shown_name(pair.key), shown(pair.value), std::to_string(pair.revision),
               std::to_string(pair.version), pair.lease});
  }
  table.print(context.out);
  return kExitDone;
}

void add_key_ls(Verbs& verbs, CLI::App* group) {
  auto options = std::make_shared<LsOptions>();
  CLI::App* app = verbs.add_under(group, "ls", "List keys and their values",
                                  "Example:\n  lockctl key ls billing/");
  add_prefix(app, options->prefix, "List only keys with this prefix");
  add_flag(
      app, "--stale", options->stale,
      "Read possibly stale data from any node, even without a majority; -v prints the data's age");
  add_flag(
      app, "--anywhere", options->anywhere,
      "Read from any node; that node first confirms with the leader that its data is up to date")
      .excludes("--stale");
  verbs.on(app, [options](Context& context) { return ls(context, *options); });
}

}  // namespace

void add_key_verbs(Verbs& verbs) {
  CLI::App* group = verbs.add_group("key", "Read and write small keys",
                                    "Example:\n  lockctl key put billing/leader host:1");
  add_get(verbs, group);
  add_put(verbs, group);
  add_del(verbs, group);
  add_key_ls(verbs, group);
}

}  // namespace holdfast::cli
