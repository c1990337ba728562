"""apply() is one function on all nodes of a cell, and the limits that it goes by are a part of it.
Two builds that disagree on one would answer the same command differently, and have different states
from then on. So a limit changes with the feature level (lockcore/base/feature_level.h) alone.

If a test here fails because you changed a limit: raise kFeatureLevel, add the new level with its
number to NUMBERS, and let lockcore/locks go by the level of the cell, with the old number below it.
A limit that apply() doesn't use belongs to NOT_REPLICATED, with the reason.
"""

import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
LOCKS = ROOT / "lockcore" / "locks"
CONSTANT = re.compile(r"\bconstexpr (?:u?int\w*|size_t) (k[A-Z]\w*) =\s*([^;]+);")

# By the feature level from which on they hold.
NUMBERS = {
    2: {
        "kClientTtlMs": "3600ull * 1000",
        "kDefaultLeaseTtlMs": "10'000",
        "kMaxAckRangesPerClient": "1024",
        "kMaxAddressBytes": "300",
        "kMaxAnswerBytes": "256 * 1024 * 1024",
        "kMaxAnswerBytesPerClient": "8 * 1024 * 1024",
        "kMaxAnswers": "8'000'000",
        "kMaxAnswersPerClient": "1024",
        "kMaxBatchCommands": "4096",
        "kMaxCellVoters": "7",
        "kMaxCheckpointsPerCommand": "5'000",
        "kMaxClients": "2'000'000",
        "kMaxCycleSteps": "32",
        "kMaxExpirationsPerCommand": "5'000",
        "kMaxHolds": "4'000'000",
        "kMaxHoldsPerLease": "1'000'000",
        "kMaxKeyBytes": "256 * 1024 * 1024",
        "kMaxKeys": "1'000'000",
        "kMaxLeaseTtlMs": "24ull * 3600 * 1000",
        "kMaxLeases": "4'000'000",
        "kMaxLockDelayMs": "60'000",
        "kMaxLocksPerAcquire": "64",
        "kMaxMembers": "32",
        "kMaxNameBytes": "512",
        "kMaxOwnerFieldBytes": "256",
        "kMaxPeerMessageBytes": "4 * 1024 * 1024",
        "kMaxPolicies": "256",
        "kMaxReasonBytes": "1024",
        "kMaxReductionSteps": "1'000'000",
        "kMaxRemovedMembers": "4096",
        "kMaxSequence": "9'999'999'999",
        "kMaxSequences": "100'000",
        "kMaxTxnAnswerBytes": "512 * 1024",
        "kMaxTxnBytes": "512 * 1024",
        "kMaxTxnOps": "128",
        "kMaxValueBytes": "64 * 1024",
        "kMaxWaitersPerLock": "100'000",
        "kMinLeaseTtlMs": "500",
        "kSecretBytes": "16",
        "kSequenceDigits": "10",
        "command.cc kMaxNumber": "1ull << 62",
        "command.h kBatchVersion": "1",
        "dedup.cc kLookedAt": "4",
        "dedup.cc kStepsPerTtl": "64",
        "modes.h kModeCount": "6",
        "txn.cc kLastSequence": "base::kMaxSequence - base::kMaxKeys - base::kMaxTxnOps",
    },
}
NUMBERS[3] = NUMBERS[2] | {
    "kEndsShareOfLease": "128",
    "kMaxEndsPerBatch": "1'024",
    "kMaxQuickSearchSteps": "50'000",
}
NUMBERS[4] = NUMBERS[3] | {
    "kLongestMaxHoldMs": "365ull * 24 * 3600 * 1000",
    "kLongestMinHoldMs": "7ull * 24 * 3600 * 1000",
    "kMaxRules": "10'000",
    "kMaxWhoBytes": "300",
    "kRefusalNoteEveryMs": "60'000",
    "kRefusalsNotedAtOnce": "10",
    "access.cc kBurstMs": "base::kRefusalsNotedAtOnce * base::kRefusalNoteEveryMs",
    "rule_table.cc kRulesTold": "3",
    "validate.cc kMost": "base::kMaxOwnerFieldBytes",
    "validate.cc kSha256Digits": "64",
}
NUMBERS[5] = NUMBERS[4] | {"kMaxNumberedPermits": "1'024"}
NUMBERS[6] = NUMBERS[5] | {"kFirstTicket": "uint64_t{1} << 62"}
NUMBERS[7] = NUMBERS[6]

NOT_REPLICATED = {
    "claim_table.cc kAgeStepMs": "how exact a metric is",
    "claim_table.cc kCrowd": "from how many claims on a lock has an index",
    "claim_table.cc kFew": "below how many it has none again",
    "codec.h kScratchWords": "memory for a message",
    "command.cc kCommandOverhead": "the leader alone seals batches",
    "command.cc kLockOverhead": "likewise",
    "command.cc kTxnOpOverhead": "likewise",
    "deadlock.cc kNotReached": "no number that anybody sees",
    "digest.cc kFirst": "memory for a digest",
    "digest.cc kPiece": "likewise",
    "dirty_rows.h kClean": "no number that anybody sees",
    "explain.cc kMaxNestedJobs": "how many jobs a read lists",
    "explain.cc kMaxSearchSteps": "how far a read searches",
    "explain.cc kMaxWaitersOfLock": "how much a read tells",
    "lease_map.h kFewIds": "below how many leases the gaps in memory stay",
    "kEventRing": "events in memory; all are in the history",
    "kEventRingBytes": "likewise",
    "kMaxUnrecordedEventBytes": "apply waits for the disk, and does the same then",
    "lease_table.h kLinkInLock": "places in an array",
    "lease_table.h kLinkInLease": "likewise",
}


def constants_in(path):
    return {name: " ".join(value.split()) for name, value in CONSTANT.findall(path.read_text())}


def numbers_in_the_code():
    """What lockcore/locks defines, by file, and what it takes from limits.h."""
    shared = constants_in(ROOT / "lockcore" / "base" / "limits.h")
    found = {}
    for path in sorted(LOCKS.glob("*.[ch]*")):
        found |= {f"{path.name} {name}": value for name, value in constants_in(path).items()}
        used = re.findall(r"\bbase::(k[A-Z]\w*)", path.read_text())
        found |= {name: shared[name] for name in used if name in shared}
    return found


def feature_level():
    text = (ROOT / "lockcore" / "base" / "feature_level.h").read_text()
    return int(re.search(r"kFeatureLevel\{(\d+)\}", text)[1])


def test_the_limits_that_apply_goes_by_are_those_of_the_feature_level():
    found = {name: value for name, value in numbers_in_the_code().items()
             if name not in NOT_REPLICATED}
    assert found == NUMBERS[max(NUMBERS)], __doc__


def test_each_feature_level_says_which_limits_it_has():
    assert max(NUMBERS) == feature_level(), __doc__


def test_what_is_left_out_is_still_there():
    assert set(NOT_REPLICATED) <= set(numbers_in_the_code())
