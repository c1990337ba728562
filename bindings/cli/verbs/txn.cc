// lockctl txn: compares, then one list of operations or the other, all at once.
#include <memory>
#include <set>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/names.h"
#include "bindings/cli/text/stdin_text.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "lockcore/base/lease_text.h"
#include "lockcore/base/limits.h"
#include "rpc/json/txn.h"

namespace holdfast::cli {
namespace {

// JSON takes more room than what it says: six characters for a control character.
constexpr size_t kMaxJsonBytes = 8 * base::kMaxTxnBytes;
constexpr const char* kTransaction = "the transaction";

std::string text_of(const TxnOpResult& result) {
  if (result.kind == TxnOp::Kind::remove) return result.removed ? "deleted" : "not there";
  if (!result.pair) return "not there";
  const std::string what = result.kind == TxnOp::Kind::put ? "put " : "";
  return what + shown_name(result.pair->key) + "=" + result.pair->value +
         " revision=" + std::to_string(result.pair->revision);
}

// A script that pastes a file between quotes leaves line ends there, which JSON doesn't allow.
std::string with_controls_escaped(const std::string& json) {
  std::string out;
  bool in_string = false, after_backslash = false;
  for (const char byte : json) {
    if (in_string && !after_backslash && byte != 0 && static_cast<uint8_t>(byte) < ' ') {
      const std::string escaped = rpc::json_string({&byte, 1});
      out += escaped.substr(1, escaped.size() - 2);
    } else {
      out += byte;
    }
    if (byte == '"' && !after_backslash) in_string = !in_string;
    after_backslash = byte == '\\' && !after_backslash;
  }
  return out;
}

rpc::JsonValue parse_transaction(const Context& context, const std::string& json) {
  try {
    return rpc::parse_json(json, kTransaction);
  } catch (const rpc::JsonError& strict) {
    const std::string escaped = with_controls_escaped(json);
    if (escaped == json) throw;
    try {
      rpc::JsonValue value = rpc::parse_json(escaped, kTransaction);
      note_unless_quiet(context, R"(warning: JSON spells a line end in a string \n, and a tab \t)");
      return value;
    } catch (const rpc::JsonError&) {
      throw UsageError(strict.what());
    }
  }
}

locks::Txn read_transaction(const Context& context, const std::string& file) {
  try {
    const rpc::JsonValue value = parse_transaction(context, read_all(file, kMaxJsonBytes));
    const rpc::JsonPlace object(value, kTransaction);
    object.allow_fields({"compare", "then", "orelse"});
    return rpc::txn_from_json(object);
  } catch (const rpc::JsonError& wrong) {
    throw UsageError(wrong.what());
  }
}

// The library's enums have the order of the state machine's.
static_assert(static_cast<int>(Compare::Target::holds) ==
              static_cast<int>(locks::Compare::Target::kHolds));
static_assert(static_cast<int>(TxnOp::Kind::remove) ==
              static_cast<int>(locks::TxnOp::Kind::kDelete));

std::vector<Compare> public_compares(const std::vector<locks::Compare>& compares) {
  std::vector<Compare> all;
  all.reserve(compares.size());
  for (const locks::Compare& each : compares) {
    all.push_back({static_cast<Compare::Target>(each.target), each.key,
                   static_cast<Relation>(each.relation), each.number, each.value});
  }
  return all;
}

std::vector<TxnOp> public_operations(const std::vector<locks::TxnOp>& operations) {
  std::vector<TxnOp> all;
  all.reserve(operations.size());
  for (const locks::TxnOp& each : operations) {
    all.push_back({static_cast<TxnOp::Kind>(each.kind), each.key, each.value,
                   each.lease ? base::lease_text(each.lease) : "", each.sequential});
  }
  return all;
}

int txn(Context& context, const std::string& file) {
  const locks::Txn asked = read_transaction(context, file);
  std::set<std::string> names;
  for (const locks::Compare& compare : asked.compare) names.insert(compare.key);
  for (const locks::TxnOp& operation : asked.then) names.insert(operation.key);
  for (const locks::TxnOp& operation : asked.orelse) names.insert(operation.key);
  for (const std::string& name : names) warn_about_name(context, name);
  const TxnResult result =
      context.connect().txn(public_compares(asked.compare), public_operations(asked.then),
                            public_operations(asked.orelse));
  if (context.globals.json) {
    context.out.line(to_json(result));
    return kExitDone;
  }
  context.out.line(std::string(result.succeeded ? "then" : "orelse") +
                   " revision=" + std::to_string(result.revision));
  for (const TxnOpResult& each : result.results) context.out.line(printable(text_of(each)));
  return kExitDone;
}

}  // namespace

void add_txn(Verbs& verbs) {
  auto file = std::make_shared<std::string>("-");
  CLI::App* app = verbs.add(
      "txn", "Compare and update keys in one atomic transaction",
      "Reads JSON from FILE or stdin: {\"compare\":[...],\"then\":[...],\"orelse\":[...]}. If all\n"
      "comparisons are true, \"then\" is executed, otherwise \"orelse\". Prints which branch ran,\n"
      "and exits 0 in both cases.\n"
      "  compares    [T, KEY, R, X]  T: \"value\", \"version\", \"revision\" or \"create\"\n"
      "                              R: \"==\", \"!=\", \"<\" or \">\"\n"
      "              [\"holds\", LOCK, \"==\", TOKEN]\n"
      "  operations  [\"get\", KEY]  [\"delete\", KEY]  [\"put\", KEY, VALUE]\n"
      "              [\"put\", KEY, VALUE, LEASE]\n"
      "A missing key has no value, and its version, revision and create are 0.\n"
      "\nExample:\n"
      "  echo '{\"compare\":[[\"revision\",\"leader\",\"==\",0]],\n"
      "         \"then\":[[\"put\",\"leader\",\"host:1\"]],\n"
      "         \"orelse\":[[\"get\",\"leader\"]]}' | lockctl -o json txn");
  add_text(app, "FILE", *file, "A JSON file with the transaction; stdin if omitted or -")
      .type_name("");
  verbs.on(app, [file](Context& context) { return txn(context, *file); });
}

}  // namespace holdfast::cli
