#include "tests/sim/mutants.h"

#include <algorithm>
#include <array>

namespace holdfast::sim {
namespace {

constexpr std::array kOfPaxos = std::to_array<Mutant>({
    {"ballot_used_again", "P1", 50, "a candidate takes a ballot that was used before"},
    {"ballot_before_durable", "P1", 50, "a ballot is used before it is durable"},
    {"promise_before_durable", "P2", 50, "a promise is answered before it is durable"},
    {"accept_before_durable", "P2", 50, "an accept is answered before it is durable"},
    {"promise_leaves_out_pending", "P2", 2000, "a promise leaves out a row still being written"},
    {"promise_counts_in_part", "P2", 400, "a promise in parts counts when the first has come"},
    {"accept_keeps_promise", "P2", 50, "accepting in a ballot doesn't raise the promise to it"},
    {"own_vote_before_durable", "P2", 50, "the leader counts its own vote before its write ends"},
    {"phase1_asks_too_far", "P3", 400, "phase 1 leaves out the first slot not known chosen"},
    {"lowest_ballot_wins", "P3", 400, "of the answers' values the lowest ballot's is proposed"},
    {"rounds_without_node", "P3", 2000, "of two values of the same round the lower node's may win"},
    {"no_op_over_value", "P3", 400, "a no-op is proposed where another node accepted a value"},
    {"own_rows_forgotten", "P3", 400, "the new leader doesn't count what it accepted itself"},
    {"own_tail_forgotten", "P3", 400, "a leader forgets what it alone accepted at the end"},
    {"chosen_not_fetched", "P3", 400, "a leader proposes where an answerer knows a chosen value"},
    {"promise_of_two_processes", "P3", 800, "a promise goes on after its sender's restart"},
    {"repeats_on_living_link", "P3", 400, "a request is repeated whose answer is on its way"},
    {"log_fetched_after_snapshot", "P6", 400, "the log above a snapshot is fetched after it"},
    {"half_is_a_quorum", "P4", 50, "half of the voters is taken for a quorum"},
    {"votes_of_older_ballot", "P4", 400, "votes of two ballots are added up"},
    {"chosen_over_older_ballot", "P5", 400, "chosen_upto is trusted over an older ballot's entry"},
    {"no_probe", "P7", 50, "a candidate doesn't ask before phase 1"},
    {"probe_always_yes", "P7", 50, "a probe is answered yes although a leader is heard"},
    {"disk_stall_unnoticed", "L4", 400, "a leader whose disk does nothing leads on"},
    {"shared_stall_deposes", "L4", 800, "a leader steps down although all disks stall"},
    {"shared_stall_never_ends", "L4", 800, "a leader waits for ever while all disks stall"},
    {"confirm_drawn_early", "P8", 400, "a confirm round that began before the request counts"},
    {"half_confirms", "P8", 400, "half of an even number of voters confirms a round"},
    {"deposed_leader_confirmed", "P8", 400, "a heartbeat is echoed below the promise"},
    {"leads_without_quorum", "P8", 400, "a leader that no quorum answers doesn't step down"},
    {"reproposes_behind_change", "P9", 400, "re-proposing goes on behind a membership change"},
    {"proposes_behind_change", "P9", 400, "a leader proposes behind a membership change"},
    {"same_ballot_goes_on", "P9", 400, "no new ballot follows on a membership change"},
    {"swaps_voters", "P9", 400, "one change removes a voter and adds another"},
    {"snapshot_leaves_members", "P9", 400, "a snapshot doesn't bring the membership along"},
    {"handed_over_to_nobody", "P7", 400, "handing over is done before anybody else leads"},
    {"leaver_counts_as_removed", "P9", 400,
     "a leader that handed over to be removed counts as gone"},
    {"removed_leaves_by_one_word", "P9", 50, "a removed node ends when one node says so"},
    {"joined_since_refused", "P9", 800, "who missed a node's joining keeps that node out"},
    {"laggard_promoted", "P9", 400, "a learner is promoted before it has caught up"},
    {"founded_by_a_majority", "P10", 50, "a cell is founded before every voter is there"},
    {"gone_founder_counts", "P10", 400, "a founder counts that said hello and is gone"},
    {"founding_before_durable", "P10", 50,
     "a founding record is acknowledged before it is durable"},
    {"wiped_disk_admitted", "P10", 400, "a node is let in with another disk"},
    {"old_copy_admitted", "P10", 400, "a node is let in with an older copy of its directory"},
    {"shorter_log_admitted", "P10", 1600, "a copy is let in whose log lacks what it once accepted"},
    {"second_copy_admitted", "P10", 400, "a second process with the same directory is let in"},
    {"recovered_counts_as_chosen", "S2", 400, "rows found in the log at start count as chosen"},
    {"promises_while_mending", "P11", 400, "a node with a damaged row promises all the same"},
    {"accepts_while_mending", "P11", 400, "a node with a damaged row accepts all the same"},
    {"damaged_row_forgotten", "P11", 400, "a damaged row counts as one that never was"},
    {"votes_without_record", "P11", 400, "a node votes whose log begins above its record"},
    {"mends_with_unchosen", "P11", 400, "what is only accepted is given away as chosen"},
    {"mended_by_a_node_without_it", "P11", 400, "what another node hasn't got mends a damaged row"},
    {"slots_left_unfilled", "P11", 800, "a leader doesn't fill the slots that a voter has lost"},
    {"any_cell_is_a_pair", "P11", 400, "a node with lost rows promises among three voters"},
    {"pair_waits_for_ever", "P11", 400,
     "one of two voters waits for what only its vote can choose"},
    {"mending_node_counts", "P11", 1600, "a node that mends counts towards a majority"},
    {"records_given_up_together", "P11", 800, "two nodes give up their records at once"},
    {"lost_record_counts", "P11", 800, "a node gives up its record while another has none"},
    {"batch_loses_a_command", "P12", 50, "a sealed batch leaves out its last command"},
    {"late_decision_counts", "P13", 1600, "an expiry decided in an older ballot is carried out"},
    {"queue_survives_leader", "P13", 400, "what a leader queued is kept when it steps down"},
});

constexpr std::array kOfLeaseTime = std::to_array<Mutant>({
    {"new_leader_gives_less", "L1", 400, "a new leader doesn't give every lease its full TTL"},
    {"lease_ends_early", "G3", 400, "a lease's first deadline is too early"},
    {"lease_clock_runs_fast", "G3", 400, "a renewal moves the deadline by less than the TTL"},
    {"renewal_moves_nothing", "G3", 50, "a renewal is answered yes and doesn't move the deadline"},
    {"renewed_unconfirmed", "P8", 400, "a renewal is answered without a confirm round"},
    {"renewed_while_ending", "L3", 800, "a renewal is answered yes after the expiry was proposed"},
    {"expired_unread", "L4", 800, "a lease ends whose renewal lies in a socket yet"},
    {"held_renewals_forgotten", "G5", 400, "a renewal that waits is forgotten at a step-down"},
    {"cell_time_turns_back", "M1", 400, "cell time may turn back"},
    {"cell_time_from_own_clock", "M1", 400, "cell time is each leader's own clock"},
    // -- clocks beyond ε
    {"clock_delays_ignored", "L6", 400, "a clock's rate is estimated as if messages took no time"},
    {"one_clock_decides", "L6", 400,
     "one clock that runs otherwise makes a node's own the odd one"},
    {"odd_leader_leads_on", "L6", 1600, "a leader whose clock runs wrong doesn't hand over"},
    {"odd_node_asks", "L6", 400, "a node whose clock runs wrong asks to lead"},
});

constexpr std::array kOfTheLibrary = std::to_array<Mutant>({
    // -- how long it counts on a lease
    {"deadline_from_answer", "G4", 400, "a renewal counts from when its answer came"},
    {"open_counts_from_retry", "G4", 1600, "a lease counts from the last copy of its open"},
    {"deadline_without_drift", "G4", 400, "the client's deadline leaves no room for clock rates"},
    {"clock_sleeps_along", "G4", 400, "the client's clock stands still while its process does"},
    {"loss_told_late", "G4", 50, "a loss isn't told at the deadline"},
    {"jeopardy_untold", "G4", 400, "a session runs out of time without a word before"},
    {"answer_before_deadline", "G4", 1600, "an answer brings back a session past its deadline"},
    // -- whom it believes
    {"old_cells_ballots", "S5", 400, "a new cell's leader is held to the ballots of the old one"},
    // -- what it tells, and sees through
    {"wait_left_behind", "G7", 50, "a wait isn't cancelled before its caller is told no"},
    {"unknown_told_as_no", "G7", 400, "a cancelling that isn't answered is told as no"},
    {"refusal_of_a_copy", "G7", 400, "a copy's refusal is told as final"},
    {"late_grant_kept", "G5", 50, "a grant that came after its caller gave up is kept"},
    {"first_of_several_back", "G5", 400, "of several late grants one is given back"},
    {"told_as_if_then", "G7", 400, "what a transaction did else is told as what it did then"},
    {"unsent_release_dropped", "G5", 400, "a release that finds no leader in time is forgotten"},
    {"asks_again_too_soon", "G7", 1600, "an acquire is sent while an earlier one is unsettled"},
    {"retry_takes_new_number", "G7", 50, "a retry has a number of its own"},
    {"tells_what_it_hasnt", "G7", 50, "the cell is told that all answers have come"},
    {"left_with_the_former", "G5", 800, "what the former leader had isn't asked of the new one"},
    {"new_members_unheard", "G5", 400, "the library isn't told of nodes that come"},
    {"silence_of_queue_unnoticed", "G5", 2000, "who only waits doesn't notice a silent leader"},
    {"idle_session_seeks_nobody", "G5", 800, "who merely holds a lock looks for no new leader"},
    {"calls_end_with_connection", "G5", 50, "calls aren't repeated when their connection is lost"},
});

constexpr std::array kOfTheStateMachine = std::to_array<Mutant>({
    // -- the state machine, and what users rely on
    {"shared_beside_exclusive", "G1", 50, "a reader is let in beside a writer"},
    {"token_of_the_release", "G2", 50, "a token is a revision that was given before"},
    {"grant_to_the_dead", "G1", 400, "a hold passes to a lease that ends in the same command"},
    {"release_wakes_nobody", "G5", 50, "a release doesn't pass the lock on"},
    {"waiter_overtaken", "G6", 50, "a request is granted although others wait"},
    {"second_comes_first", "G6", 50, "the second waiter is served before the first"},
    {"one_reader_at_a_time", "G6", 50, "of neighbouring readers only one is admitted"},
    {"digest_without_keys", "M1", 50, "the digest of a state leaves out a table"},
    {"caller_waits_for_nobody", "G5", 400, "a job waits for ever for a lock that its caller holds"},
    {"loss_uncounted", "G4", 400, "a lease doesn't count a hold that was taken from it"},
    {"late_copy_acts", "G7", 1600, "a copy that comes after the answer was told acts again"},
    {"retry_acts_again", "G7", 50, "a retry acts again"},
    {"cancel_settles_nothing", "G7", 400, "a cancelled number that was never seen isn't settled"},
    {"answers_dropped_early", "G7", 50, "an answer is dropped before its client told it has it"},
    {"read_unconfirmed", "G8", 400, "a read is answered without a confirm round"},
    {"read_index_unconfirmed", "G8", 400, "a leader names its slot without a confirm round"},
    {"read_joins_older_question", "G8", 400, "a read waits for an answer asked for before it came"},
    {"read_here_not_applied", "G8", 50, "a follower doesn't apply the slot before it answers"},
    {"follower_answers_reads", "G8", 400, "a follower answers a linearizable read"},
    // -- modes, semaphores, several locks, conversions, delays, forced releases
    {"upgrade_waits_its_turn", "G6", 400, "an upgrade waits behind those who wait for the lock"},
    {"upgrade_beside_readers", "G1", 100, "an upgrade is granted beside other holders"},
    {"holder_waits_twice", "G1", 400, "a holder that waits already may ask again"},
    {"upgrade_drops_value", "M1", 400, "an upgrade drops what its holder says of itself"},
    {"upgrade_keeps_token", "G2", 100, "an upgrade keeps the token that it had"},
    {"downgrade_admits_nobody", "G5", 100, "a downgrade doesn't admit those who may go beside it"},
    {"semaphore_admits_too_many", "G1", 100, "a semaphore gives out one permit too many"},
    {"small_request_overtakes", "G6", 100, "a small request goes ahead of one that waits for more"},
    {"several_granted_in_part", "G1", 100, "several locks are granted when one of them is free"},
    {"several_wake_nobody_behind", "G5", 400, "who waits behind a request for several isn't seen"},
    {"no_delay_after_force", "G1", 400, "a forced release leaves out the lock-delay"},
    {"delay_ends_early", "G1", 400, "a lock-delay ends when half of it is over"},
    {"force_with_stale_token", "G2", 400, "a forced release with an old token ends a newer hold"},
    // -- keys and drains
    {"first_guard_decides", "G8", 100, "of several guards only the first is looked at"},
    {"guard_holds_always", "G2", 400, "a guard doesn't see that a token holds a lock no more"},
    {"put_keeps_the_lease", "M1", 100, "a put doesn't change the lease that the key ends with"},
    {"keys_outlive_their_lease", "M1", 100, "keys stay when their lease ends"},
    {"sequence_begins_anew", "M1", 400, "a sequence without keys begins anew"},
    {"sequence_takes_a_place", "G10", 800, "a sequence's put counts as taking a key's place"},
    {"drain_binds_waiters_only", "M1", 100, "a drain doesn't keep newcomers out"},
    {"drain_binds_newcomers_only", "M1", 400, "a drain doesn't keep waiters out"},
    {"drain_stops_at_first", "G5", 400, "a drain ends with the first lock that it doesn't change"},
    {"drain_end_wakes_nobody", "G5", 100, "the end of a drain lets nobody in who waits"},
    // -- adopted leases, and those that end with their connection
    {"adopted_at_once", "G4", 400, "an adopter doesn't wait until its predecessor's belief ends"},
    {"adopted_closed_early", "G4", 2000, "a lease is closed before its former owner gave it up"},
    {"adopted_without_secret", "G1", 50, "a lease is adopted by its id alone"},
    {"former_goes_on_renewing", "G4", 400, "whoever had an adopted lease goes on renewing it"},
    {"taken_up_with_old_token", "G2", 400, "an adopted hold keeps the token of before"},
    {"drop_counts_on_all_of_it", "G4", 400,
     "a client counts on more than the grace of a disconnect"},
    {"dropped_without_grace", "G3", 400, "a lease ends with its connection, and not a grace later"},
    // -- builds of different feature levels
    {"level_raised_too_soon", "M2", 400, "the cell's level is raised before all members know it"},
    {"newer_command_proposed", "M2", 400, "a leader proposes what its own build knows"},
    {"too_old_goes_on", "M2", 400, "a node goes on in a cell whose level it doesn't know"},
    // -- lease checkpoints
    {"checkpoint_outlives_renewal", "L5", 400, "a renewal is answered while a checkpoint stands"},
    {"checkpointed_once", "L5", 400, "of an unrenewed lease it is kept once what is left"},
    {"checkpoint_not_heeded", "L5", 400, "a new leader gives checkpointed leases their full TTL"},
    {"downgrade_unrecorded", "S6", 400, "state.db isn't told of a downgrade"},
    {"key_outlives_two_deletes", "S6", 400, "a key that came and went twice stays in state.db"},
    {"recorded_before_durable", "S1", 400, "a slot is recorded before the log holds it durably"},
    {"barrier_passed", "S6", 50, "more is applied before a barrier is recorded"},
    // -- trimming and snapshots
    {"trimmed_before_recorded", "S3", 400, "rows go that state.db doesn't hold yet"},
    {"snapshot_over_gap", "S4", 400, "a snapshot's part is stored although one before it is lost"},
    {"install_keeps_rows", "S4", 400, "a snapshot doesn't set the first retained slot"},
    {"install_forgets_rows", "S4", 400, "a snapshot drops what was accepted above its slot"},
    {"install_forgets_promise", "S4", 400, "a snapshot drops the promise"},
    {"unusable_asked_for_again", "S4", 800, "useless snapshots are taken in without a pause"},
    {"snapshot_part_unchecked", "S4", 400, "the checksum of a snapshot's part isn't looked at"},
});

constexpr std::array kOfSlices = std::to_array<Mutant>({
    {"ended_lease_stays", "G5", 400, "what one batch didn't end of a lease stays for ever"},
    {"end_of_lease_unrecorded", "S6", 800, "a lease that ends in slices is recorded as living"},
    {"backlog_stays", "G5", 400, "waiters that one batch didn't grant wait for ever"},
    {"backlog_unrecorded", "S6", 1600, "a lock's backlog is missing in the record"},
});

constexpr std::array kOfNewCells = std::to_array<Mutant>({
    {"tokens_go_on", "S5", 100, "a new cell's revisions aren't moved ahead"},
    {"restored_without_clock", "S5", 400, "a backup gives the same revisions when restored again"},
    {"ahead_of_backup_alone", "S5", 100, "of two backups the one restored later has lower tokens"},
    {"leases_outlive_their_cell", "S5", 100, "a new cell begins with the leases of the old one"},
    {"clients_outlive_their_cell", "S5", 100, "a new cell knows the clients of the old one"},
    {"no_key_outlives_its_cell", "S5", 100, "a new cell begins without keys"},
    {"accepted_rows_ignored", "S5", 400, "a forced node goes on from its record alone"},
    {"old_rows_stay", "S5", 800, "a forced node keeps rows that its old cell proposed"},
    {"new_cell_keeps_id", "S5", 100, "a new cell has the id of the old one"},
    {"old_peers_remembered", "S5", 400, "a new cell takes its nodes for those of the old one"},
});

constexpr std::array kOfTenants = std::to_array<Mutant>({
    {"removed_rule_stays_recorded", "S2", 800, "a rule that was removed stays in the record"},
    {"group_wins_over_name", "A4", 800, "a group's rule wins over the name's own"},
    {"ban_is_a_plain_rule", "A4", 800, "a longer rule wins over a ban"},
    {"admin_is_reduced", "A4", 800, "a longer rule takes `admin` away"},
    {"anybody_registers", "A6", 800, "a client registers without any right"},
    {"user_forces", "A6", 800, "`use` is enough to force a lock"},
    {"anybody_sets_rules", "A6", 800, "anybody sets rules"},
    {"first_lock_decides", "A6", 800, "only the first of several locks is checked"},
    {"every_refusal_noted", "A6", 800, "a flood of refusals fills the history"},
    {"client_is_anybodys", "A7", 800, "a client's record serves any name"},
    {"stranger_gets_the_answer", "A7", 800, "the node tells a stranger a recorded answer"},
    {"lease_is_anybodys", "A7", 800, "a lease serves any name"},
    {"claimed_without_secret", "A7", 800, "a lease gets a name without its secret"},
    {"forbidden_wait_goes_on", "A8", 800, "a wait outlives the right to its lock"},
    {"forbidden_hold_is_renewed", "A8", 800, "a lease is renewed that holds what it may not use"},
    {"refused_renewal_counts", "A8", 800, "a refused renewal moves the deadline"},
    {"orelse_unchecked", "A9", 800, "only the first branch of a transaction is checked"},
    {"expired_gets_more", "A11", 800, "an expired certificate gets new locks"},
    {"older_ttl_wins", "G4", 800, "a late copy of an older call sets the TTL"},
    {"shorter_ttl_counts_later", "G4", 2000, "a session counts on its old TTL until the answer"},
    {"clock_keeps_old_ttl", "G5", 800, "the leader goes on with the old TTL"},
    {"hung_program_is_renewed", "G5", 800, "the library renews what the program should"},
    {"min_hold_ends_early", "G5", 800, "a minimum hold ends early"},
    {"overdue_is_no_loss", "G4", 800, "no lock-delay follows a maximum hold"},
    {"clients_capacity_counts", "G1", 800,
     "the clients' number counts, and not the one that is set"},
    {"raised_capacity_wakes_nobody", "G5", 800, "a higher capacity lets no waiter in"},
    {"too_large_wait_stays", "G5", 800, "a request that can't fit any more blocks the queue"},
});

constexpr auto kMutants = [] {
  constexpr size_t kAll = kOfPaxos.size() + kOfLeaseTime.size() + kOfTheLibrary.size() +
                          kOfTheStateMachine.size() + kOfSlices.size() + kOfNewCells.size() +
                          kOfTenants.size();
  std::array<Mutant, kAll> all{};
  auto end = std::ranges::copy(kOfPaxos, all.begin()).out;
  end = std::ranges::copy(kOfLeaseTime, end).out;
  end = std::ranges::copy(kOfTheLibrary, end).out;
  end = std::ranges::copy(kOfTheStateMachine, end).out;
  end = std::ranges::copy(kOfSlices, end).out;
  end = std::ranges::copy(kOfNewCells, end).out;
  std::ranges::copy(kOfTenants, end);
  return all;
}();

}  // namespace

std::span<const Mutant> mutants() {
  return kMutants;
}

const Mutant* find_mutant(std::string_view name) {
  const auto found = std::ranges::find(kMutants, name, &Mutant::name);
  return found == kMutants.end() ? nullptr : &*found;
}

}  // namespace holdfast::sim
