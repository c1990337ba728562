// The rules for a job's leftovers, as a table.
#include "bindings/cli/run/leftover_fate.h"

#include <array>
#include <string>
#include <vector>

#include <doctest/doctest.h>

namespace holdfast::cli {
namespace {

using std::chrono::seconds;
using enum EndLeftovers;
using enum JobEnd;

constexpr bool kRun = false;
constexpr bool kElect = true;
constexpr seconds kGrace{2};
constexpr int kDay = 86'400;

struct Row {
  EndLeftovers option;
  bool is_service;
  JobEnd job;
  int waited_s;
  // Await, End or Leave: a plain process, a reader, an opaque one; in the group, then outside of
  // it.
  std::string fates;
  int input_ended_s = kDay;
  bool is_attached = false;  // of the processes outside the group
};

std::string fates_in(const Row& row) {
  std::string fates;
  for (const bool in_group : {true, false}) {
    for (LeftoverFacts facts : {LeftoverFacts{in_group, false, false},
                                {in_group, true, false, seconds(row.input_ended_s)},
                                {in_group, false, true}}) {
      facts.is_attached = in_group || row.is_attached;
      const Fate fate =
          fate_of(facts, {row.option, row.is_service, kGrace}, row.job, seconds(row.waited_s));
      fates += std::array{'A', 'E', 'L'}.at(static_cast<size_t>(fate));
    }
    if (in_group) fates += ' ';
  }
  return fates;
}

}  // namespace

TEST_CASE("leftovers: the option, the command's status and the time decide each fate") {
  const std::vector<Row> rows = {
      // After a success, only an opaque process has a bound.
      {unset, kRun, success, 59, "EAA LAL"},
      {unset, kRun, success, 60, "EAE LAL"},
      {unset, kRun, success, kDay, "EAE LAL"},
      {unset, kElect, success, 59, "EAA AAA"},
      {unset, kElect, success, kDay, "EAE AAA"},
      // After a failure, all have.
      {unset, kRun, failure, 59, "EAA LAL"},
      {unset, kRun, failure, 60, "EEE LEL"},
      {unset, kElect, failure, 1, "EAA EAE"},
      {unset, kElect, failure, 2, "EEE EEE"},
      // A reader outlasts its writers by a grace, but not for ever.
      {unset, kRun, failure, 63, "EAE LAL", 1},
      {unset, kRun, failure, 63, "EEE LEL", 2},
      {unset, kElect, failure, 5, "EAE EAE", 0},
      {unset, kElect, failure, 6, "EEE EEE", 0},
      // The options don't look at the status.
      {readers, kElect, failure, 59, "EAA EAE"},
      {readers, kElect, failure, kDay, "EAE EAE"},
      {readers, kRun, success, kDay, "EAE LAL"},
      {group, kRun, success, 0, "EEE LLL"},
      {group, kRun, failure, 0, "EEE LLL"},
      {all, kRun, success, 0, "EEE EEE"},
      {none, kRun, failure, kDay, "LLL LLL"},
      {EndLeftovers::wait, kElect, failure, kDay, "AAA AAA"},
      // Under elect, only group and none leave a daemon running.
      {readers, kElect, success, kDay, "EAE AAA"},
      {group, kElect, success, 0, "EEE LLL"},
      {none, kElect, success, 0, "LLL LLL"},
      {all, kElect, success, 0, "EEE EEE"},
      // A signal leaves no process behind.
      {unset, kRun, hangup, 0, "EAA EAE"},
      {none, kRun, hangup, 0, "EEE EEE"},
      {unset, kRun, cut_short, 0, "EEE EEE"},
      {none, kRun, cut_short, 0, "EEE EEE"},
      {readers, kRun, cut_short, 0, "EEE EEE"},
      {EndLeftovers::wait, kRun, cut_short, 0, "EEE EEE"},
  };
  for (size_t i = 0; i < rows.size(); ++i) {
    CAPTURE(i);
    CHECK(fates_in(rows[i]) == rows[i].fates);
  }
}

TEST_CASE("leftovers: run treats attached processes like the group, unless an option decides") {
  for (const EndLeftovers option : {unset, readers, group, all, none, EndLeftovers::wait}) {
    for (const bool is_service : {kRun, kElect}) {
      for (const JobEnd job : {success, failure, hangup, cut_short}) {
        for (const int waited_s : {0, kDay}) {
          Row row{option, is_service, job, waited_s, ""};
          const std::string apart = fates_in(row);
          row.is_attached = true;
          const bool is_like_group = !is_service && (option == unset || option == readers);
          CHECK(fates_in(row).substr(4) == apart.substr(is_like_group ? 0 : 4, 3));
        }
      }
    }
  }
}

}  // namespace holdfast::cli
