"""Takes each rule of docs/protocol/sealed.md out of a copy of the code, and expects the simulator to find harm.

usage: mutants.py COMPILER DIRECTORY [PATTERN]     only the bugs whose names match
A passage that is no longer there is an error: adapt it here. Rules 4 and 21 bind driver and operator, so they are taken out of the simulator's.
"""
import re
import subprocess
import sys
from pathlib import Path

SEEDS = 40000
WITNESSES, QUORUM = "sealed_witnesses_of(&sealed->era.list)", "sealed_quorum_of(&sealed->era.list)"

# name, kind, then for each change: file, passage, what stands in its place (@: the passage)
BUGS = [
    ("counter: the head does not hash the past", "process", "counter.c", "SEAL_BYTES(head),", "(kv_slice){0},"),
    ("counter: one number twice", "process", "counter.c", "view->last = seal;", "if (seal.kind != SEAL_APPEND) @"),
    ("counter: leads twice", "process", "counter.c", "return current && fresh;", "return current;"),
    ("counter: accepts in an old term", "process", "counter.c", "current && (fresh ||", "(fresh ||"),
    ("counter: a promise hides the last", "process", "counter.c", "seal.mark = view->last.mark;", "seal.mark.term = 0;"),
    ("1: entries are refused for their content", "process", "sealed_tree.c", "missing[i].index == block->index",
     "@ && (block->body.data[0] != 0 || sealed_has_started(sealed))"),
    ("4: the counter before the log", "process", "actor.c", "actor->synced = actor->records.size;", "",
     "actor.c", ".seal = &seal}, NULL);", "@ actor->synced = actor->records.size;"),
    ("5: f counters commit", "process", "sealed_order.c", QUORUM, "@ - 1"),
    ("5: one counter counts twice", "process", "sealed_list.c", "seal->member > seal[-1].member", "true"),
    ("8: no evidence is asked for", "process", "sealed_term.c", "seal_era(last.term) < sealed->era.list.era", "true"),
    ("8: evidence is not on disk", "process", "sealed_order.c", "sealed_write_evidence(sealed, &sealed->next_evidence);", ""),
    ("8: evidence goes with the entries", "process", "sealed_era.c", "sealed_write_evidence(sealed, &sealed->evidence);", ""),
    ("8: the evidence before is not kept", "process", "sealed_records.c", "SEAL_SAME(evidence.tip.mark, last.mark)", "true"),
    ("9: f promises", "process", "sealed_term.c", "choice->count == " + QUORUM, "true"),
    ("9: not the highest term", "process", "sealed_start.c", "term > highest", "i == 0"),
    ("9: not the highest index", "process", "sealed_start.c", "lasts.at[i].index > longest.index", "true"),
    ("10: f OPENs", "process", "sealed_order.c", "sealed_witnesses_of(list)", "evidence->opening.count"),
    ("12: f CHECKs certify", "process", "sealed_era.c", WITNESSES, "certificate->checks.count"),
    ("12: entries go without a certificate", "process", "sealed_era.c", "index, entry->head}; }",
     "@ sealed_drop_log(sealed, index);"),
    ("14: no rule for a fork", "machine", "sealed_start.c", "forked ? shared : longest", "longest"),
    ("14: the leader of a fork counts", "machine", "sealed_start.c", "!(forked && lasts.with_leader)", "true"),
    ("14: an invented past counts", "machine", "sealed_start.c", "!sealed_extends(sealed, last, promise->evidence.lead.mark)", "false"),
    ("14: a member changes its chain in a term", "machine", "sealed_order.c", "again ? last : led->lead.mark", "led->lead.mark"),
    ("15: the counter is not asked for its last", "process", "sealed.c", "sealed->counter = *counter;",
     "@ sealed->counter.last.mark.index -= counter->last.kind == SEAL_APPEND;"),
    ("15: a request is not repeated", "process", "sealed_records.c", "return sealed->unfinished;", "return (struct counter_request){0};"),
    ("15: a PROMISE is not logged", "process", "sealed.c", "mark.term > sealed->counter.promised", "false"),
    ("15: an ACCEPT is not logged", "process", "sealed.c", "!seal_is_note(kind)", "@ && kind != SEAL_ACCEPT"),
    ("16: a counter that is two steps old signs", "process", "sealed_records.c", "!is_further(&before, &sealed->counter)", "true"),
    ("16: a counter begins anew under its key", "process", "liar.c", "if (self == SEALED_NOBODY)", "actor->counter.view.last = (struct seal){0}; @"),
    ("17: a CONFIG needs no signature", "process", "sealed_list.c", "&& sealed_list_is_signed(trust, next)", ""),
    ("18: what is behind a CONFIG counts", "process", "sealed_tree.c", "return behind;", "return false;"),
    ("18: a CONFIG of another era counts", "process", "sealed_list.c", "next->era != list->era + 1", "false"),
    ("19: f CHECKs are a link", "process", "sealed_era.c", "sealed_witnesses_of(&era->list)", "@ - is_link(&era->own)"),
    ("19: links are not kept", "process", "sealed_fetch.c", "sealed_link_of(sealed, fetch->era)", "NULL"),
    ("19: seals of other eras count", "machine", "sealed_list.c", "seal_era(term) == list->era", "true"),
    ("21: a CONFIG does not wait for all", "process", "world.c", "behind > 0", "behind > next->faults"),
    ("22: settings need no signature", "process", "sealed_policy.c", "&& sealed_policy_is_signed(trust, ret)", ""),
    ("22: old settings count", "process", "sealed_policy.c", "policy.serial <= shared->policy.serial", "false"),
    ("23: settings without a checkpoint", "process", "sealed_tree.c", "sealed_policy_of(&sealed->settings.trust, entry->block.body, &policy)", "false"),
    ("24: a replaced replica gets data", "process", "sealed_list.c", "era > list->era ||", "true ||"),
    ("24: fetched entries are no data", "process", "sealed_message.c", "|| kind == SEALED_GIVE", ""),
    ("28: f votes make a tick", "process", "sealed_policy.c", "< sealed_witnesses_of(list)", "< list->faults"),
    ("28: votes for other ticks count", "process", "sealed_policy.c", "vote.ticks == clock->ticks", "true"),
    ("28: votes stay after their tick", "process", "sealed_policy.c", "clock->voters = 0;", ""),
    ("28: votes need no signature", "process", "sealed_policy.c", "sealed_is_sealed(trust, list, &seal, SEAL_REPORT)", "true"),
    ("29: f readings set the time", "process", "sealed_policy.c", "reached > list->faults", "reached >= list->faults"),
    ("29: readings outlive their epoch", "process", "sealed_policy.c", "clock->era != list->era", "false"),
    ("35: f CHECKs certify a backup", "process", "sealed_message.c", "list->faults + 1", "list->faults"),
    ("35: an old checkpoint is a backup", "process", "sealed_message.c", "certificate->at.index > after", "true"),
    ("C1: f signatures for an answer", "process", "sealed_packet.c", "sealed_witnesses_of(&list)", "list.faults"),
    ("C3: notes for eras that were left", "process", "counter.c", "seal_era(term) == seal_era(view->promised)", "true"),
    ("C3: older lists are taken", "machine", "sealed_packet.c", "list.era < belief->list.era", "false"),
    ("C3: lists do not end", "machine", "sealed_packet.c", "list.ends_s < now_s", "false"),
]

compiler, directory, word = sys.argv[1], Path(sys.argv[2]), "".join(sys.argv[3:])
root = Path(__file__).resolve().parents[3]
patterns = ["multicast/bft/sealed/*.c", "multicast/bft/counter/coder.c", "multicast/bft/counter/counter.c", "tests/sim/sealed/*.c",
            "multicast/base/assert.c", "multicast/base/bytes.c", "multicast/base/prng.c"]
sources = {path.name: path.read_text() for pattern in patterns for path in root.glob(pattern)}


def compiled(text, name):
    subprocess.run([compiler, "-O2", "-w", "-D_GNU_SOURCE", "-fno-strict-aliasing", f"-I{root}", "-xc", "-c", "-", "-o", directory / name],
                   input=text, text=True, check=True)
    return directory / name


def planted(changes):
    texts = {}
    for file, passage, instead in zip(*[iter(changes)] * 3):
        however_wrapped = r"\s*".join(map(re.escape, re.findall(r"\w+|\S", passage)))
        texts[file], count = re.subn(however_wrapped, instead.replace("@", passage), texts.get(file, sources[file]))
        if count != 1:
            sys.exit(f"{file} has this passage {count} times: {passage}")
    return texts


bugs = [(name, kind, planted(changes)) for name, kind, *changes in BUGS if re.search(word, name)]
directory.mkdir(exist_ok=True)
sound = {file: compiled(text, file + ".o") for file, text in sources.items()}
missed = 0
for name, kind, texts in bugs:
    objects = sound | {file: compiled(text, file + ".planted.o") for file, text in texts.items()}
    subprocess.run([compiler, *objects.values(), "-o", directory / "mutant"], check=True)
    run = subprocess.run([directory / "mutant", kind, "1", str(SEEDS)], capture_output=True, text=True)
    missed += run.returncode == 0
    print(f"{'MISSED' if run.returncode == 0 else 'found'}  {name}: {(run.stdout + run.stderr).strip()}", flush=True)
print(f"{len(bugs) - missed} of {len(bugs)} planted bugs are found")
sys.exit(missed > 0)
