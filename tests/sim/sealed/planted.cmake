# The planted bugs of kvsim-sealed (planted.h), for ../plant.cmake. Rules 4 and 21 bind the driver and
# the operator, so they are removed from those of the simulator.

mutate(multicast/bft/counter/counter.c
  "SEAL_BYTES(head),"
  "PLANTED(HEAD_IGNORES_PAST) ? (kv_slice){0} : @OLD@")
mutate(multicast/bft/counter/counter.c
  "view->last = seal;"
  "if (!PLANTED(NUMBER_TWICE) || seal.kind != SEAL_APPEND) { @OLD@ }")
mutate(multicast/bft/counter/counter.c
  "return current && fresh;"
  "return current && (fresh || PLANTED(LEADS_TWICE));")
mutate(multicast/bft/counter/counter.c
  "current && (fresh || (follows"
  "(current || PLANTED(ACCEPTS_IN_OLD_TERM)) && (fresh || (follows")
mutate(multicast/bft/counter/counter.c
  "seal.mark = view->last.mark;"
  "if (PLANTED(PROMISE_HIDES_LAST)) { seal.mark.term = 0; } else { @OLD@ }")
mutate(multicast/bft/sealed/sealed_tree.c
  "missing[i].index == block->index"
  "(PLANTED(ENTRY_REFUSED) ? (@OLD@ && (block->body.data[0] != 0 || sealed_has_started(sealed))) : (@OLD@))")
mutate(tests/sim/sealed/actor.c
  "actor->synced = actor->records.size; if (!sign"
  "if (!PLANTED(COUNTER_BEFORE_LOG)) { actor->synced = actor->records.size; } if (!sign")
mutate(tests/sim/sealed/actor.c
  ".seal = &seal}, NULL);"
  "@OLD@ if (PLANTED(COUNTER_BEFORE_LOG)) { actor->synced = actor->records.size; }")
mutate(multicast/bft/sealed/sealed_order.c
  "sealed_quorum_of(&sealed->era.list)"
  "(PLANTED(F_COMMIT) ? (@OLD@ - 1) : (@OLD@))")
mutate(multicast/bft/sealed/sealed_list.c
  "seal->member > seal[-1].member"
  "(PLANTED(VOTE_COUNTS_TWICE) || @OLD@)")
mutate(multicast/bft/sealed/sealed_term.c
  "seal_era(last.term) < sealed->era.list.era"
  "(PLANTED(NO_EVIDENCE) || @OLD@)")
mutate(multicast/bft/sealed/sealed_order.c
  "sealed_write_evidence(sealed, &sealed->next_evidence);"
  "if (!PLANTED(EVIDENCE_NOT_LOGGED)) { @OLD@ }")
mutate(multicast/bft/sealed/sealed_era.c
  "sealed_write_evidence(sealed, &sealed->evidence);"
  "if (!PLANTED(EVIDENCE_COMPACTED)) { @OLD@ }")
mutate(multicast/bft/sealed/sealed_records.c
  "SEAL_SAME(evidence.tip.mark, last.mark)"
  "(PLANTED(EARLIER_EVIDENCE_LOST) || @OLD@)")
mutate(multicast/bft/sealed/sealed_term.c
  "choice->count == sealed_quorum_of(&sealed->era.list)"
  "(PLANTED(F_PROMISES) || @OLD@)")
mutate(multicast/bft/sealed/sealed_start.c
  "term > highest"
  "(PLANTED(LOWER_TERM) ? (i == 0) : (@OLD@))")
mutate(multicast/bft/sealed/sealed_start.c
  "lasts.at[i].index > longest.index"
  "(PLANTED(LOWER_INDEX) || @OLD@)")
mutate(multicast/bft/sealed/sealed_order.c
  "sealed_witnesses_of(list)"
  "(PLANTED(F_OPENS) ? (evidence->opening.count) : (@OLD@))")
mutate(multicast/bft/sealed/sealed_era.c
  "sealed_witnesses_of(&sealed->era.list)"
  "(PLANTED(F_CHECKS) ? (certificate->checks.count) : (@OLD@))")
mutate(multicast/bft/sealed/sealed_era.c
  "index, entry->head}; }"
  "@OLD@ if (PLANTED(COMPACTED_UNCERTIFIED)) { sealed_drop_log(sealed, index); }")
mutate(multicast/bft/sealed/sealed_start.c
  "forked ? shared : longest"
  "(PLANTED(FORK_IGNORED) ? (longest) : (@OLD@))")
mutate(multicast/bft/sealed/sealed_start.c
  "!(forked && lasts.with_leader)"
  "(PLANTED(FORK_LEADER_COUNTS) || @OLD@)")
mutate(multicast/bft/sealed/sealed_start.c
  "!sealed_extends(sealed, last, promise->evidence.lead.mark)"
  "(!PLANTED(INVENTED_PAST) && @OLD@)")
mutate(multicast/bft/sealed/sealed_order.c
  "again ? last : led->lead.mark"
  "(PLANTED(CHAIN_CHANGES) ? (led->lead.mark) : (@OLD@))")
mutate(multicast/bft/sealed/sealed.c
  "sealed->counter = *counter;"
  "@OLD@ if (PLANTED(LAST_NOT_ASKED) && counter->last.kind == SEAL_APPEND) { sealed->counter.last.mark.index--; }")
mutate(multicast/bft/sealed/sealed_records.c
  "return sealed->unfinished;"
  "if (PLANTED(REQUEST_NOT_REPEATED)) { return (struct counter_request){0}; } @OLD@")
mutate(multicast/bft/sealed/sealed.c
  "mark.term > sealed->counter.promised"
  "(!PLANTED(PROMISE_NOT_LOGGED) && @OLD@)")
mutate(multicast/bft/sealed/sealed.c
  "!seal_is_note(kind)"
  "(PLANTED(ACCEPT_NOT_LOGGED) ? (@OLD@ && kind != SEAL_ACCEPT) : (@OLD@))")
mutate(multicast/bft/sealed/sealed_records.c
  "!is_further(&before, &sealed->counter)"
  "(PLANTED(OLD_COUNTER_SIGNS) || @OLD@)")
mutate(tests/sim/sealed/liar.c
  "if (self == SEALED_NOBODY)"
  "if (PLANTED(COUNTER_RESTARTS)) { actor->counter.view.last = (struct seal){0}; } @OLD@")
mutate(multicast/bft/sealed/sealed_list.c
  "sealed_list_is_signed(trust, next)"
  "(PLANTED(CONFIG_UNSIGNED) || @OLD@)")
mutate(multicast/bft/sealed/sealed_tree.c
  "return behind;"
  "return behind && !PLANTED(ENTRY_AFTER_CONFIG);")
mutate(multicast/bft/sealed/sealed_list.c
  "next->era != list->era + 1"
  "(!PLANTED(CONFIG_OF_OTHER_EPOCH) && @OLD@)")
mutate(multicast/bft/sealed/sealed_era.c
  "sealed_witnesses_of(&era->list)"
  "(PLANTED(F_CHECKS_END_EPOCH) ? (@OLD@ - is_link(&era->own)) : (@OLD@))")
mutate(multicast/bft/sealed/sealed_fetch.c
  "sealed_link_of(sealed, fetch->era)"
  "(PLANTED(EPOCH_CERTIFICATE_LOST) ? (NULL) : (@OLD@))")
mutate(multicast/bft/sealed/sealed_list.c
  "seal_era(term) == list->era"
  "(PLANTED(OTHER_EPOCHS_COUNT) || @OLD@)")
mutate(tests/sim/sealed/world.c
  "behind > 0"
  "(PLANTED(CONFIG_HURRIED) ? (behind > next->faults) : (@OLD@))")
mutate(multicast/bft/sealed/sealed_policy.c
  "sealed_policy_is_signed(trust, ret)"
  "(PLANTED(SETTINGS_UNSIGNED) || @OLD@)")
mutate(multicast/bft/sealed/sealed_policy.c
  "policy.serial <= shared->policy.serial"
  "(!PLANTED(OLD_SETTINGS) && @OLD@)")
mutate(multicast/bft/sealed/sealed_tree.c
  "sealed_policy_of(&sealed->settings.trust, entry->block.body, &policy)"
  "(!PLANTED(SETTINGS_UNCUT) && @OLD@)")
mutate(multicast/bft/sealed/sealed_list.c
  "era > list->era ||"
  "PLANTED(REPLACED_READS) || @OLD@")
mutate(multicast/bft/sealed/sealed_message.c
  "kind == SEALED_GIVE"
  "(@OLD@ && !PLANTED(FETCHED_NO_DATA))")
mutate(multicast/bft/sealed/sealed_policy.c
  "< sealed_witnesses_of(list)"
  "< (PLANTED(F_VOTES) ? list->faults : sealed_witnesses_of(list))")
mutate(multicast/bft/sealed/sealed_policy.c
  "vote.ticks == clock->ticks"
  "(PLANTED(OTHER_TICKS) || @OLD@)")
mutate(multicast/bft/sealed/sealed_policy.c
  "clock->voters = 0;"
  "if (!PLANTED(VOTES_STAY)) { @OLD@ }")
mutate(multicast/bft/sealed/sealed_policy.c
  "sealed_is_sealed(trust, list, &seal, SEAL_REPORT)"
  "(PLANTED(VOTES_UNSIGNED) || @OLD@)")
mutate(multicast/bft/sealed/sealed_policy.c
  "reached > list->faults"
  "(PLANTED(F_READINGS) ? (reached >= list->faults) : (@OLD@))")
mutate(multicast/bft/sealed/sealed_policy.c
  "clock->era != list->era"
  "(!PLANTED(OLD_READINGS) && @OLD@)")
mutate(multicast/bft/sealed/sealed_message.c
  "list->faults + 1"
  "(PLANTED(F_CHECKS_BACKUP) ? (list->faults) : (@OLD@))")
mutate(multicast/bft/sealed/sealed_message.c
  "certificate->at.index > after"
  "(PLANTED(OLD_BACKUP) || @OLD@)")
mutate(multicast/bft/sealed/sealed_packet.c
  "sealed_witnesses_of(&list)"
  "(PLANTED(F_ANSWERS) ? (list.faults) : (@OLD@))")
mutate(multicast/bft/counter/counter.c
  "seal_era(term) == seal_era(view->promised)"
  "(PLANTED(NOTES_OF_OLD_EPOCHS) || @OLD@)")
mutate(multicast/bft/sealed/sealed_packet.c
  "list.era < belief->list.era"
  "(!PLANTED(OLDER_LISTS) && @OLD@)")
mutate(multicast/bft/sealed/sealed_packet.c
  "list.ends_s < now_s"
  "(!PLANTED(LISTS_LAST) && @OLD@)")
