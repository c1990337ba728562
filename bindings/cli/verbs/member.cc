// lockctl member: changing who belongs to the cell.
#include <poll.h>

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/output.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "lockcore/node/member_texts.h"
#include "rpc/typed_text.h"

namespace holdfast::cli {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr milliseconds kStep{200};  // between two looks at a node that catches up
constexpr milliseconds kDefaultWait{600'000};
// Another change that is under way, and a new leader that has yet to hear from the others, are over
// by then.
constexpr milliseconds kSettled{5'000};
constexpr milliseconds kVoterChangeTimeout{30'000};

struct Named {
  uint64_t id = 0;
  std::string address;
};

// "4=host:7420"
Named parse_named(const std::string& text) {
  std::string why;
  const auto typed = rpc::parse_member(text, why);
  if (!typed) throw UsageError(why);
  return {typed->id, typed->address.text()};
}

// A change of voters takes several writes in a row (P9). On slow disks, it would exceed the default
// timeout even though ordinary requests don't.
Cell connect_for_voter_change(const Context& context) {
  return context.connect_with_default_timeout(kVoterChangeTimeout);
}

void print(Context& context, const Membership& membership) {
  if (context.globals.json) return context.out.line(to_json(membership));
  std::string voters, learners;
  for (const Member& member : membership.members) {
    std::string& list = member.voter ? voters : learners;
    list +=
        (list.empty() ? "" : ", ") + std::to_string(member.id) + "=" + printable(member.address);
  }
  context.out.line("configuration " + std::to_string(membership.version) + ": voters " + voters +
                   (learners.empty() ? "" : "; learners " + learners) + "; feature level " +
                   std::to_string(membership.level));
}

const NodeStatus* find(const CellStatus& status, uint64_t id) {
  const auto at = std::ranges::find(status.nodes, id, &NodeStatus::id);
  return at == status.nodes.end() ? nullptr : &*at;
}

// Whoever has the key of a removed node can still pass for a node. `before`: the status from before
// the removal.
void remind_of_ban(const Context& context, const CellStatus& before, uint64_t id) {
  const NodeStatus* removed = find(before, id);
  const std::string certificate = removed != nullptr ? certificate_of(*removed) : "";
  if (certificate.empty()) return;
  const bool is_shared = std::ranges::any_of(before.nodes, [&](const NodeStatus& node) {
    return node.id != id && certificate_of(node) == certificate;
  });
  note_unless_quiet(
      context,
      fmt::format("the certificate of node {} is still valid; {} ban it: "
                  "lockctl acl set {} '' none",
                  id,
                  is_shared
                      ? "other nodes use it too, so give them new certificates first, and then"
                      : "unless a new node will reuse it, such as the same host under a new ID,",
                  certificate));
}

bool is_temporary(const Error& error) {
  return error.code() == Code::timeout || error.code() == Code::conflict;
}

// Makes a change as soon as it isn't refused any more; tells on stderr why not, whenever that
// changes. It also retries after a timeout, since a change takes several writes in a row.
template <class Change>
Membership change_when_ready(Context& context, steady_clock::time_point until,
                             const Change& change) {
  std::string told;
  std::exception_ptr timed_out;
  while (true) {
    try {
      return change();
    } catch (const Error& error) {
      // If the retry was never sent, only the earlier error says that the change may take effect.
      if (timed_out && error.code() == Code::unavailable) std::rethrow_exception(timed_out);
      timed_out = error.code() == Code::timeout ? std::current_exception() : nullptr;
      if (!is_temporary(error) || steady_clock::now() > until) throw;
      const std::string why = error.what();
      // The numbers in a timeout or a lag change with each attempt.
      const bool varies = timed_out || has_detail(error, "lag");
      const std::string gist = varies ? std::string(code_name(error.code())) : why;
      if (gist != told) note_unless_quiet(context, "waiting: " + why);
      told = gist;
    }
    poll(nullptr, 0, static_cast<int>(kStep.count()));
  }
}

// -- replace --------------------------------------------------------------------------------------

struct ReplaceOptions {
  uint64_t old = 0;
  std::string named;
  std::optional<milliseconds> wait;
};

// The configuration doesn't record whether a removed node voted, but the history does, in the notes
// of lockcore/node/member_changes.cc. False if the history doesn't reach back to the node's
// addition.
bool was_never_promoted(Cell& cell, uint64_t id) {
  const std::string added = node::added_note_prefix(base::NodeId{id});
  const std::string promoted = node::promoted_note_prefix(base::NodeId{id});
  bool is_learner = false;
  const auto take = [&](const Event& event) {
    if (event.type != "member") return;
    if (event.note.starts_with(added)) is_learner = true;
    if (event.note.starts_with(promoted)) is_learner = false;
  };
  cell.read_history({}, take, /*on_gap=*/[&] { is_learner = false; });
  return is_learner;
}

const Member* find(const Membership& membership, uint64_t id) {
  const auto at = std::ranges::find(membership.members, id, &Member::id);
  return at == membership.members.end() ? nullptr : &*at;
}

// Whether the old node is or was a voter. `now` comes from the leader. A status can't tell: a
// removed node is listed there, without a vote, for as long as it still responds.
bool had_vote(Cell& cell, const Membership& now, uint64_t old) {
  const Member* member = find(now, old);
  return member != nullptr ? member->voter : !was_never_promoted(cell, old);
}

Membership promote_in_place_of(Cell& cell, uint64_t next, uint64_t old) {
  try {
    return cell.promote_member(next);
  } catch (const Error& error) {
    const std::pair<std::string, std::string> voter_limit{"limit", "voters"};
    if (std::ranges::count(error.detail(), voter_limit) == 0) throw;
    throw Error(error.code(),
                fmt::format("{}: remove node {} first, with `lockctl member remove {}`, and then "
                            "repeat this command. Until then node {} is a learner",
                            error.what(), old, old, next),
                error.detail());
  }
}

// The cell refuses a second member at one address.
bool is_address_of(uint64_t id, const Error& error) {
  const std::string words = node::address_taken_text(base::NodeId{id});
  return error.code() == Code::invalid_argument &&
         std::string_view(error.what()).find(words) != std::string_view::npos;
}

// Both ways to start the new node: a service reads the file, and a flag would be gone at its
// restart.
std::vector<std::string> start_advice(const Named& next, const Membership& membership) {
  std::string others;
  for (const Member& member : membership.members) {
    if (member.id != next.id) others += (others.empty() ? "" : ",") + member.address;
  }
  return {
      fmt::format("node {0} is a learner; unless you have already started it with `join`, start "
                  "it with an empty data directory: holdfastd --id {0} --listen {1} --join {2}",
                  next.id, next.address, others),
      fmt::format("if you haven't, and it was installed from the Debian package, instead remove "
                  "`cluster` from /etc/holdfast/holdfastd.toml, set id = {}, advertise = \"{}\" "
                  "and join = \"{}\" there, and run: systemctl restart holdfastd",
                  next.id, next.address, others)};
}

// An add, a promotion and a removal, never a swap (P9). Each is harmless if it is so already, so a
// replacement that was interrupted is continued by the same command.
int replace(Context& context, const ReplaceOptions& options) {
  const Named next = parse_named(options.named);
  if (next.id == options.old) {
    throw UsageError("a node that lost its disk comes back under a new id, not as " +
                     std::to_string(next.id) + " again");
  }
  const auto until = steady_clock::now() + options.wait.value_or(kDefaultWait);
  Cell cell = connect_for_voter_change(context);
  const auto tell = [&](const std::string& what) { note_unless_quiet(context, what); };
  const std::string id = std::to_string(next.id);
  const CellStatus status = cell.status();
  const NodeStatus* old = find(status, options.old);
  const auto settled = [&] { return std::min(until, steady_clock::now() + kSettled); };
  const auto remove_old = [&](steady_clock::time_point retry_until) {
    const Membership left =
        change_when_ready(context, retry_until, [&] { return cell.remove_member(options.old); });
    tell("node " + std::to_string(options.old) + " is removed");
    return left;
  };
  const auto add_next = [&] {
    return change_when_ready(context, settled(),
                             [&] { return cell.add_member(next.id, next.address); });
  };
  bool is_gone = old == nullptr;
  if (is_gone) remove_old(settled());  // says so, or that it never was a member
  std::optional<bool> old_voted;
  Membership membership;
  try {
    membership = add_next();
  } catch (const Error& error) {
    if (is_gone || !is_address_of(options.old, error)) throw;
    // The same machine with a new disk: the old node can't be up, or won't be for long. Without it
    // the cell bears as many failures as with a voter that is dead.
    old_voted = old->voter;
    // Nothing has changed so far, so only an explicit --wait makes it wait for long.
    remove_old(options.wait ? until : settled());
    is_gone = true;
    membership = add_next();
  }
  const Member* added = find(membership, next.id);
  if (added == nullptr || !added->voter) {
    if (!old_voted) old_voted = had_vote(cell, membership, options.old);
    if (*old_voted) {
      std::ranges::for_each(start_advice(next, membership), tell);
      membership = change_when_ready(
          context, until, [&] { return promote_in_place_of(cell, next.id, options.old); });
      tell("node " + id + " is a voter");
    } else {
      tell(
          fmt::format("node {0} remains a learner, as node {1} was; to make it a voter, run: "
                      "lockctl member promote {0}",
                      next.id, options.old));
    }
  }
  if (!is_gone) membership = remove_old(std::max(until, steady_clock::now() + kSettled));
  print(context, membership);
  remind_of_ban(context, status, options.old);
  return kExitDone;
}

void add_replace(Verbs& verbs, CLI::App* group) {
  auto options = std::make_shared<ReplaceOptions>();
  CLI::App* app = verbs.add_under(
      group, "replace", "Replace a node that has failed or lost its disk",
      "Adds NEW as a learner, waits until it has caught up, promotes it, and removes\n"
      "OLD. If both have the same address, OLD is removed first. NEW needs an ID that\n"
      "the cell has never used and an empty data directory. Start it with --join,\n"
      "before or after this command. If the command is interrupted, run it again to\n"
      "continue. If OLD is a learner, NEW remains a learner. A cell has at most seven\n"
      "voters, so if yours already has seven, remove OLD first.\n"
      "\nExample:\n"
      "  lockctl member replace 2 4=10.0.0.4:7420");
  add_count(app, "OLD", options->old, 1, UINT32_MAX, "The id of the node to remove")
      .type_name("")
      .required();
  add_text(app, "NEW", options->named, "The node to add: ID=HOST:PORT").type_name("").required();
  add_duration(app, "-w,--wait", options->wait,
               "How long to wait for NEW to catch up, and to retry refused steps (default 10m)");
  verbs.on(app, [options](Context& context) { return replace(context, *options); });
}

// -- one change -----------------------------------------------------------------------------------

void add_named(Verbs& verbs, CLI::App* group, const char* name, const char* description,
               const char* details, Membership (Cell::*change)(uint64_t, std::string_view)) {
  auto text = std::make_shared<std::string>();
  CLI::App* app = verbs.add_under(group, name, description, details);
  add_text(app, "NODE", *text, "ID=HOST:PORT").type_name("").required();
  verbs.on(app, [text, change](Context& context) {
    const Named named = parse_named(*text);
    Cell cell = context.connect();
    print(context, (cell.*change)(named.id, named.address));
    return kExitDone;
  });
}

struct ByIdOptions {
  uint64_t id = 0;
  std::optional<milliseconds> wait;
};

// Without -w, there is only one attempt.
template <class Change>
Membership change_within(Context& context, std::optional<milliseconds> wait, const Change& change) {
  if (!wait) return change();
  const auto until = steady_clock::now() + *wait;
  try {
    return change_when_ready(context, until, change);
  } catch (const Error& error) {
    if (!is_temporary(error) || steady_clock::now() <= until) throw;
    throw Error(error.code(),
                fmt::format("the wait of {} ran out: {}", format_duration(*wait), error.what()),
                error.detail());
  }
}

bool is_only_voter(const CellStatus& status, uint64_t id) {
  return std::ranges::all_of(
      status.nodes, [id](const NodeStatus& node) { return node.voter == (node.id == id); });
}

void promote_node(Context& context, const ByIdOptions& options) {
  Cell cell = connect_for_voter_change(context);
  print(context,
        change_within(context, options.wait, [&] { return cell.promote_member(options.id); }));
}

void remove_node(Context& context, const ByIdOptions& options) {
  Cell cell = connect_for_voter_change(context);
  const CellStatus before = cell.status();
  // The cell refuses to remove its last voter with a conflict, but that one isn't temporary.
  const auto wait = is_only_voter(before, options.id) ? std::nullopt : options.wait;
  print(context, change_within(context, wait, [&] { return cell.remove_member(options.id); }));
  remind_of_ban(context, before, options.id);
}

void add_by_id(Verbs& verbs, CLI::App* group, const char* name, const char* description,
               const char* details, void (*change)(Context&, const ByIdOptions&)) {
  auto options = std::make_shared<ByIdOptions>();
  CLI::App* app = verbs.add_under(group, name, description, details);
  add_count(app, "ID", options->id, 1, UINT32_MAX, "The node's id").type_name("").required();
  add_duration(app, "-w,--wait", options->wait,
               "How long to retry while the leader refuses the change (default: don't retry)");
  verbs.on(app, [options, change](Context& context) {
    change(context, *options);
    return kExitDone;
  });
}

}  // namespace

void add_member(Verbs& verbs) {
  CLI::App* group = verbs.add_group(
      "member", "Add, promote, remove, replace nodes of the cell",
      "Changes are made one at a time, and each prints the resulting membership. A change\n"
      "that would leave the cell without a majority is refused (exit 1). For promote,\n"
      "remove and replace, --timeout defaults to 30s.\n"
      "\nExample:\n"
      "  lockctl member add 4=10.0.0.4:7420");
  add_named(verbs, group, "add", "Add a node as a learner, which doesn't vote",
            "The node needs an ID that the cell has never used. Start the node with an empty\n"
            "data directory and --join. If access control is disabled, the node then adds\n"
            "itself, so you don't need this command.\n"
            "\nExample:\n"
            "  lockctl member add 4=10.0.0.4:7420",
            &Cell::add_member);
  add_by_id(verbs, group, "promote", "Make a learner a voter, once it has caught up",
            "Fails if the learner hasn't joined yet or lags too far behind the leader, unless\n"
            "you wait for it with -w. Only --timeout limits the wait for a leader.\n"
            "\nExample:\n"
            "  lockctl member promote 4 -w 10m",
            promote_node);
  add_by_id(verbs, group, "remove", "Remove a node; a leader transfers leadership first",
            "The node's ID can never be reused. Fails if too few of the remaining voters are\n"
            "reachable.\n"
            "\nExample:\n"
            "  lockctl member remove 4",
            remove_node);
  add_replace(verbs, group);
  add_named(verbs, group, "update", "Change a node's address",
            "Start the node at its new address first. All nodes may move, one after the other.\n"
            "\nExample:\n  lockctl member update 2=10.0.1.2:7420",
            &Cell::update_member);
  CLI::App* upgrade = verbs.add_under(
      group, "upgrade", "Raise the feature level, once all nodes are upgraded",
      "Raises the cell's feature level to the highest that all voters and learners support.\n"
      "Afterwards, you can't roll nodes back to the older version. Fails if a node is\n"
      "unreachable, or runs an older version than the others.\n"
      "\nExample:\n"
      "  lockctl member upgrade");
  verbs.on(upgrade, [](Context& context) {
    Cell cell = context.connect();
    print(context, cell.raise_level());
    return kExitDone;
  });
}

}  // namespace holdfast::cli
