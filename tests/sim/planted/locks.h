// The planted bugs in the state machine, and in the node around it.
#pragma once

#include <array>

#include "tests/sim/mutants.h"

namespace holdfast::sim {

constexpr std::array kOfLeaseTime = std::to_array<Mutant>({
    {"new_leader_gives_less", "L1", 400, "a new leader doesn't give every lease its full TTL"},
    {"lease_ends_early", "G3", 400, "a lease's first deadline is too early"},
    {"lease_clock_runs_fast", "G3", 400, "a renewal moves the deadline by less than the TTL"},
    {"renewal_moves_nothing", "G3", 50, "a renewal is answered yes and doesn't move the deadline"},
    {"renewed_unconfirmed", "P8", 400, "a renewal is answered without a confirm round"},
    {"renewed_while_ending", "L3", 800, "a renewal is answered yes after the expiry was proposed"},
    {"expired_unread", "L4", 800, "a lease ends whose renewal lies in a socket yet"},
    {"pause_counts_against_leases", "L4", 800, "leases run out while their leader stands still"},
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
    {"stall_uses_up_delay", "L7", 800, "a lock-delay counts from the sealing of a forced release"},
    {"successor_uses_up_delay", "L7", 3200, "a new leader counts from when it applied the force"},
    {"force_with_stale_token", "G2", 400, "a forced release with an old token ends a newer hold"},
    {"delay_frees_numbers", "M4", 400, "a lost hold's permit numbers are free during its delay"},
    // -- keys and drains
    {"first_guard_decides", "G8", 100, "of several guards only the first is looked at"},
    {"guard_holds_always", "G2", 400, "a guard doesn't see that a token holds a lock no more"},
    {"put_keeps_the_lease", "M1", 100, "a put doesn't change the lease that the key ends with"},
    {"put_drops_the_lease", "M1", 100, "a put without a lease makes an ephemeral key permanent"},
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
    {"drop_counts_on_all_of_it", "G4", 1600,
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
    {"unusable_asked_for_again", "S4", 3200, "useless snapshots are taken in without a pause"},
    {"snapshot_part_unchecked", "S4", 400, "the checksum of a snapshot's part isn't looked at"},
});

constexpr std::array kOfForcedHolds = std::to_array<Mutant>({
    {"force_waits_for_nobody", "G4", 400, "a forced hold blocks nobody"},
    {"forced_wait_ends_early", "G4", 400, "a forced hold blocks others for half a TTL"},
    {"forced_wait_ends_delay", "G1", 400, "the end of a forced hold's wait ends its lock-delay"},
});

constexpr std::array kOfSlices = std::to_array<Mutant>({
    {"ended_lease_stays", "G5", 400, "what one batch didn't end of a lease stays for ever"},
    {"end_of_lease_unrecorded", "S6", 800, "a lease that ends in slices is recorded as living"},
    {"backlog_stays", "G5", 400, "waiters that one batch didn't grant wait for ever"},
    {"backlog_unrecorded", "S6", 1600, "a lock's backlog is missing in the record"},
});

constexpr std::array kOfTenants = std::to_array<Mutant>({
    {"key_event_names_the_lease", "M1", 100, "a write is attributed to the key's lease"},
    {"former_name_writes", "M1", 800, "a write is attributed to its client's former name"},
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
    {"banned_lease_is_renewed", "A8", 800, "an empty lease outlives the ban of its owner"},
    {"forbidden_hold_is_renewed", "A8", 800, "a lease is renewed that holds what it may not use"},
    {"early_acquire_unchecked", "A8", 800, "a lease that may not be renewed gets another lock"},
    {"refused_renewal_counts", "A8", 800, "a refused renewal moves the deadline"},
    {"orelse_unchecked", "A9", 800, "only the first branch of a transaction is checked"},
    {"expired_gets_more", "A11", 800, "an expired certificate gets new locks"},
    {"expired_acts_for_others", "A11", 800, "an expired certificate acts for another name's lease"},
    {"forbidden_hold_is_kept", "A8", 800, "a minimum hold outlives the right to its lock"},
    {"refused_close_counts", "A6", 800, "a refused close holds back the owner's renewals"},
    {"idle_leader_hides_time", "G5", 800, "an idle leader logs no time during a minimum hold"},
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

}  // namespace holdfast::sim
