#include "rpc/results/why_text.h"

#include <algorithm>
#include <string_view>

#include "rpc/results/later_fields.h"

namespace holdfast::rpc {

namespace {

// "3 s", "2 min 5 s", "4 h 10 min": two units at most, the smaller one only if it says something.
std::string span(milliseconds time) {
  const int64_t seconds = time.count() / 1000;
  const auto two = [](int64_t great, const char* unit, int64_t small, const char* small_unit) {
    std::string text = std::to_string(great) + unit;
    if (small != 0) text += " " + std::to_string(small) + small_unit;
    return text;
  };
  if (seconds == 0) return std::to_string(time.count()) + " ms";
  if (seconds < 60) return std::to_string(seconds) + " s";
  if (seconds < 3600) return two(seconds / 60, " min", seconds % 60, " s");
  if (seconds < 86400) return two(seconds / 3600, " h", seconds % 3600 / 60, " min");
  return two(seconds / 86400, " d", seconds % 86400 / 3600, " h");
}

std::string in_quotes(std::string_view text) {
  return "\"" + std::string(text) + "\"";
}

// "deploy@web-1, worker, pid 4711"
std::string who(const Owner& owner, const std::string& lease) {
  std::string text = owner.user.empty() ? "somebody" : owner.user;
  if (!owner.host.empty()) text += "@" + owner.host;
  if (!owner.program.empty()) text += ", " + owner.program;
  if (owner.pid != 0) text += ", pid " + std::to_string(owner.pid);
  return text + " (lease " + lease + ")";
}

std::string who(const Blocker& blocker) {
  return who(blocker.owner, blocker.lease);
}

std::string what_for(const Blocker& blocker) {
  return blocker.owner.reason.empty() ? "" : ": " + in_quotes(blocker.owner.reason);
}

std::string claim_text(const Blocker& blocker) {
  if (blocker.permits > 1) return std::to_string(blocker.permits) + " permits";
  return blocker.mode == "exclusive" ? "" : blocker.mode;
}

std::string in_mode(const Blocker& blocker) {
  const std::string text = claim_text(blocker);
  return text.empty() ? "" : " (" + text + ")";
}

std::string line(const Blocker& blocker) {
  const std::string lock = in_quotes(blocker.lock);
  if (blocker.kind == "delay" && blocker.token != 0) {
    return lock + in_mode(blocker) + " was released by force from " + who(blocker) + ", token " +
           std::to_string(blocker.token) + ": it passes on when that process has stopped, within " +
           span(blocker.remaining) + " (`lockctl release-force --now` ends the wait)";
  }
  if (blocker.kind == "delay") {
    return lock + " can't be granted for another " + span(blocker.remaining) +
           ": its last holder was lost and may still be writing (lock-delay)";
  }
  if (blocker.kind == "drain") {
    return lock + " is being drained, nothing is granted: " + blocker.owner.reason;
  }
  if (blocker.kind == "waiter") {
    return who(blocker) + " waits for " + lock + in_mode(blocker) + " at queue position " +
           std::to_string(blocker.position) + ", so far for " + span(blocker.age) +
           what_for(blocker);
  }
  if (blocker.kept) {
    return lock + " is kept on purpose for another " + span(blocker.remaining) +
           " (--at-least): its job has ended, token " + std::to_string(blocker.token) +
           what_for(blocker);
  }
  return who(blocker) + " holds " + lock + in_mode(blocker) + " for " + span(blocker.age) +
         ", token " + std::to_string(blocker.token) + what_for(blocker);
}

// A line end in a reason or in an owner's name would look like one more blocker.
std::string on_one_line(std::string text) {
  std::ranges::replace_if(
      text, [](char c) { return c >= '\n' && c <= '\r'; }, '?');
  return text;
}

// The lines that lead from a waiting process, through its nested jobs, to one of its blockers.
std::string lead_in(const Blocker& blocker, size_t depth) {
  const std::string indent(2 * depth, ' ');
  std::string text;
  for (const auto& job : later_fields<BlockerLists>(blocker).nested_jobs) {
    const std::string lock = job.lock.empty() ? "" : " for " + in_quotes(job.lock);
    text += indent + on_one_line("it runs a nested job" + lock + ": " + who(job.owner, job.lease));
    text += "\n";
  }
  return text + indent + "that process is itself waiting, because\n";
}

void tell_all(const std::vector<Blocker>& blockers, size_t depth, std::string& text);

void tell(const Blocker& blocker, size_t depth, std::string& text) {
  text += std::string(2 * depth, ' ') + on_one_line(line(blocker));
  if (blocker.kind == "holder" && !blocker.kept && blocker.remaining.count() > 0) {
    text += "; if that process is gone, its lease expires within " + span(blocker.remaining);
  }
  if (blocker.seen) text += " (see above)";
  text += "\n";
  tell_all(blocker.blockers, depth + 1, text);
}

// At depth 0, only the blockers of a lease's nested jobs need a lead-in.
void tell_all(const std::vector<Blocker>& blockers, size_t depth, std::string& text) {
  std::string previous;
  for (const Blocker& blocker : blockers) {
    const bool is_plain = depth == 0 && later_fields<BlockerLists>(blocker).nested_jobs.empty();
    const std::string lines = is_plain ? "" : lead_in(blocker, depth);
    if (lines != previous) text += lines;
    previous = lines;
    tell(blocker, is_plain ? 0 : depth + 1, text);
  }
}

}  // namespace

std::string why_text(const Why& why) {
  if (why.blockers.empty()) return "nothing is in the way\n";
  std::string text;
  tell_all(why.blockers, 0, text);
  if (why.truncated) text += "... and more\n";
  return text;
}

}  // namespace holdfast::rpc
