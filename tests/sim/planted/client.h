// The planted bugs in the core of the client library.
#pragma once

#include <array>

#include "tests/sim/mutants.h"

namespace holdfast::sim {

constexpr std::array kOfTheLibrary = std::to_array<Mutant>({
    // -- how long it counts on a lease
    {"deadline_from_answer", "G4", 400, "a renewal counts from when its answer came"},
    {"open_counts_from_retry", "G4", 1600, "a lease counts from the last copy of its open"},
    {"deadline_without_drift", "G4", 400, "the client's deadline leaves no room for clock rates"},
    {"clock_sleeps_along", "G4", 400, "the client's clock stands still while its process does"},
    {"loss_told_late", "G4", 50, "a loss isn't told at the deadline"},
    {"jeopardy_untold", "G4", 400, "a session runs out of time without a word before"},
    {"answer_before_deadline", "G4", 1600, "an answer brings back a session past its deadline"},
    // -- riding out
    {"resumed_from_answer", "G12", 1600, "a suspended session counts from when an answer came"},
    {"resumed_unchecked", "G12", 1600, "a session resumes with a hold that was taken by force"},
    {"granted_while_suspended", "G12", 1600, "a caller gets a grant that isn't held"},
    {"rides_out_too_long", "G12", 800, "a session stays suspended past its time"},
    // -- how long it counts on a hold
    {"hold_outlives_session", "G4", 400, "a hold is believed in past its session's deadline"},
    {"shorter_ttl_unseen", "G4", 1600, "handles count on the old TTL after a shorter one is asked"},
    {"max_hold_ends_by_timer", "G4", 1600, "a hold is believed in until a late timer ends it"},
    {"overdue_hold_kept", "G5", 400, "a hold isn't given back at its max_hold"},
    {"by_hand_given_back", "G4", 400, "a hold that is to be released by hand is given back"},
    {"late_release_succeeds", "G4", 6400, "a release after the max_hold says that all went well"},
    {"forced_grant_handed_out", "G12", 400, "a caller gets a grant that was forced away long ago"},
    {"doubted_hold_renewed", "L7", 800, "a renewal that tells of a loss prolongs every hold"},
    {"force_unnoticed", "G4", 400, "a renewal's count of losses is not looked at"},
    {"cut_list_taken_whole", "G4", 800, "a hold that a cut list leaves out is called lost"},
    {"released_while_converting", "G5", 1600, "a release doesn't wait for an upgrade's token"},
    {"handover_unheard", "G5", 400, "a grant that was handed over still counts as the giver's"},
    {"line_stands_still", "G5", 400, "waits that a crowd keeps in the library are never sent"},
    // -- whom it believes
    {"learnt_address_believed", "S5", 400, "any cell's node at a member's address is believed"},
    {"hint_followed_unasked", "S5", 1600, "commands follow a hint before the node shows its cell"},
    {"old_cells_ballots", "S5", 400, "a new cell's leader is held to the ballots of the old one"},
    {"moves_to_stray_cell", "S5", 1600, "at a failover a client follows any cell at an endpoint"},
    {"first_cell_is_taken", "S5", 1600, "a cell is used before the other endpoints are heard"},
    {"refusal_means_gone", "S5", 6400, "a client leaves a cell whose nodes refuse connections"},
    {"named_cell_unchecked", "S5", 6400, "a new client uses a stray cell despite its cell:ID"},
});

constexpr std::array kOfItsConnections = std::to_array<Mutant>({
    // -- thin links and slow disks
    {"arriving_bytes_unheard", "G11", 1600, "a leader is silent until its whole answer has come"},
    {"upload_gets_no_time", "G11", 1600, "a leader must answer before the request has arrived"},
    {"hang_ups_stay_hasty", "G11", 3200, "each new connection is given up as soon as the last"},
    {"late_answer_thrown_away", "G11", 400, "an overdue connection is closed at once"},
    {"late_relay_thrown_away", "G11", 1600, "so is that of the relay which carries the renewals"},
    {"late_lifeline_thrown_away", "G11", 3200, "so is the lifeline"},
    {"relay_closes_old_connection", "G11", 3200, "a relay closes a connection that is only late"},
    {"relayed_dial_stays_hasty", "G5", 3200, "a late relay never gets the time to connect"},
    {"search_through_dead_leader", "G11", 3200, "a dead leader stays the relay to the other nodes"},
    {"relay_not_pinged", "G11", 3200, "a dead relay is suspected only after a long poll"},
    {"renewals_behind_bulk", "G11", 1600, "renewals have no connection of their own"},
    {"last_bytes_hide_failover", "G11", 3200, "a stopped leader counts while its bytes arrive"},
    {"late_open_is_not_renewed", "G11", 1600, "a lease that slow disks open late is given up"},
    {"slow_open_abandoned", "G11", 3200, "an open gets only a call's timeout, whatever the wait"},
    {"detour_sticks", "G11", 3200, "the same relay is asked again, though it is cut off too"},
    {"one_attempt_at_a_time", "G11", 3200, "each reconnect to a load balancer waits for a timeout"},
    {"only_accepted_attempts_overlap", "G11", 3200,
     "each connect that a load balancer forwards to a dead host waits for a timeout"},
    {"stays_with_leaderless_node", "G11", 3200,
     "a client behind a load balancer never leaves a node that is cut off from its peers"},
    {"probes_ignore_deadlines", "G11", 3200,
     "the delay between probes through a load balancer doubles beyond a lease's deadline"},
    // -- what it tells, and sees through
    {"wait_left_behind", "G7", 50, "a wait isn't cancelled before its caller is told no"},
    {"unknown_told_as_no", "G7", 400, "a cancelling that isn't answered is told as no"},
    {"refusal_of_a_copy", "G7", 400, "a copy's refusal is told as final"},
    {"late_grant_kept", "G5", 50, "a grant that came after its caller gave up is kept"},
    {"first_of_several_back", "G5", 400, "of several late grants one is given back"},
    {"told_as_if_then", "G7", 400, "what a transaction did else is told as what it did then"},
    {"unsent_release_dropped", "G5", 400, "a release that finds no leader in time is forgotten"},
    {"asks_again_too_soon", "G7", 1600, "an acquire is sent while an earlier one is unsettled"},
    {"first_acquire_left_behind", "G7", 200, "a first acquire that nobody takes up stays"},
    {"open_not_cancelled", "G5", 6400, "a job that gives up during a stall leaves its lock taken"},
    {"cancelled_open_lives_on", "G5", 6400, "the lease of a cancelled open lasts its whole TTL"},
    {"first_taken_by_another", "G7", 200, "an acquire gets the answer of the one that went ahead"},
    {"ticket_is_good_again", "G7", 1600, "a late copy registers its forgotten client anew"},
    {"retry_takes_new_number", "G7", 50, "a retry has a number of its own"},
    {"answers_unacknowledged", "G7", 1600, "answers pile up at the cell behind a long wait"},
    {"tells_what_it_hasnt", "G7", 50, "the cell is told that all answers have come"},
    {"left_with_the_former", "G5", 800, "what the former leader had isn't asked of the new one"},
    {"new_members_unheard", "G5", 400, "the library isn't told of nodes that come"},
    {"silence_of_queue_unnoticed", "G5", 2000, "who only waits doesn't notice a silent leader"},
    {"idle_session_seeks_nobody", "G5", 800, "who merely holds a lock looks for no new leader"},
    {"calls_end_with_connection", "G5", 50, "calls aren't repeated when their connection is lost"},
});

}  // namespace holdfast::sim
