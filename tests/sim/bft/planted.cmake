# The planted bugs of kvsim-bft (planted.h), for ../plant.cmake. Rules 4 and 21 of bft.md bind the driver and
# the operator, so they are removed from those of the simulator.
# Tests rules 5, 8 to 12, 14 to 19, 22 to 24, 28 to 30, 35, AT1 and AT3 of bft.md.

mutate(multicast/bft/counter/counter.c
  "BFT_BYTES(head),"
  "PLANTED(HEAD_IGNORES_PAST) ? (kv_slice){0} : @OLD@")
mutate(multicast/bft/counter/counter.c
  "view->last = attestation;"
  "if (!PLANTED(NUMBER_TWICE) || attestation.kind != ATTESTATION_APPEND) { @OLD@ }")
mutate(multicast/bft/counter/counter.c
  "return current && fresh;"
  "return current && (fresh || PLANTED(LEADS_TWICE));")
mutate(multicast/bft/counter/counter.c
  "current && (fresh || (follows"
  "(current || PLANTED(ACCEPTS_IN_OLD_TERM)) && (fresh || (follows")
mutate(multicast/bft/counter/counter.c
  "attestation.mark = view->last.mark;"
  "if (PLANTED(PROMISE_HIDES_LAST)) { attestation.mark.term = 0; } else { @OLD@ }")
mutate(multicast/bft/core/bft_tree.c
  "missing[i].index == block->index"
  "(PLANTED(ENTRY_REFUSED) ? (@OLD@ && (block->body.data[0] != 0 || bft_has_started(bft))) : (@OLD@))")
mutate(tests/sim/bft/actor.c
  "actor->synced = actor->records.size; if (!sign"
  "if (!PLANTED(COUNTER_BEFORE_LOG)) { actor->synced = actor->records.size; } if (!sign")
mutate(tests/sim/bft/actor.c
  ".attestation = &attestation}, NULL);"
  "@OLD@ if (PLANTED(COUNTER_BEFORE_LOG)) { actor->synced = actor->records.size; }")
mutate(multicast/bft/core/bft_order.c
  "bft_quorum_of(&bft->epoch.list)"
  "(PLANTED(F_COMMIT) ? (@OLD@ - 1) : (@OLD@))")
mutate(multicast/bft/core/bft_list.c
  "attestation->replica > attestation[-1].replica"
  "(PLANTED(VOTE_COUNTS_TWICE) || @OLD@)")
mutate(multicast/bft/core/bft_term.c
  "bft_epoch_of(last.term) < bft->epoch.list.epoch"
  "(PLANTED(NO_EVIDENCE) || @OLD@)")
mutate(multicast/bft/core/bft_order.c
  "bft_write_evidence(bft, &bft->next_evidence);"
  "if (!PLANTED(EVIDENCE_NOT_LOGGED)) { @OLD@ }")
mutate(multicast/bft/core/bft_epoch.c
  "bft_write_evidence(bft, &bft->evidence);"
  "if (!PLANTED(EVIDENCE_COMPACTED)) { @OLD@ }")
mutate(multicast/bft/core/bft_records.c
  "BFT_SAME(evidence.tip.mark, last.mark)"
  "(PLANTED(EARLIER_EVIDENCE_LOST) || @OLD@)")
mutate(multicast/bft/core/bft_term.c
  "choice->count == bft_quorum_of(&bft->epoch.list)"
  "(PLANTED(F_PROMISES) || @OLD@)")
mutate(multicast/bft/core/bft_start.c
  "term > highest"
  "(PLANTED(LOWER_TERM) ? (i == 0) : (@OLD@))")
mutate(multicast/bft/core/bft_start.c
  "lasts.at[i].index > longest.index"
  "(PLANTED(LOWER_INDEX) || @OLD@)")
mutate(multicast/bft/core/bft_order.c
  "bft_witnesses_of(list)"
  "(PLANTED(F_OPENS) ? (evidence->opening.count) : (@OLD@))")
mutate(multicast/bft/core/bft_epoch.c
  "bft_witnesses_of(&bft->epoch.list)"
  "(PLANTED(F_CHECKS) ? (certificate->checks.count) : (@OLD@))")
mutate(multicast/bft/core/bft_epoch.c
  "index, entry->head}; }"
  "@OLD@ if (PLANTED(COMPACTED_UNCERTIFIED)) { bft_drop_log(bft, index); }")
mutate(multicast/bft/core/bft_start.c
  "forked ? shared : longest"
  "(PLANTED(FORK_IGNORED) ? (longest) : (@OLD@))")
mutate(multicast/bft/core/bft_start.c
  "!(forked && lasts.with_leader)"
  "(PLANTED(FORK_LEADER_COUNTS) || @OLD@)")
mutate(multicast/bft/core/bft_start.c
  "!bft_extends(bft, last, promise->evidence.lead.mark)"
  "(!PLANTED(INVENTED_PAST) && @OLD@)")
mutate(multicast/bft/core/bft_order.c
  "again ? last : led->lead.mark"
  "(PLANTED(CHAIN_CHANGES) ? (led->lead.mark) : (@OLD@))")
mutate(multicast/bft/core/bft.c
  "bft->counter = *counter;"
  "@OLD@ if (PLANTED(LAST_NOT_ASKED) && counter->last.kind == ATTESTATION_APPEND) { bft->counter.last.mark.index--; }")
mutate(multicast/bft/core/bft_records.c
  "return bft->unfinished;"
  "if (PLANTED(REQUEST_NOT_REPEATED)) { return (struct counter_request){0}; } @OLD@")
mutate(multicast/bft/core/bft.c
  "mark.term > bft->counter.promised"
  "(!PLANTED(PROMISE_NOT_LOGGED) && @OLD@)")
mutate(multicast/bft/core/bft.c
  "!attestation_is_note(kind)"
  "(PLANTED(ACCEPT_NOT_LOGGED) ? (@OLD@ && kind != ATTESTATION_ACCEPT) : (@OLD@))")
mutate(multicast/bft/core/bft_records.c
  "!is_further(&before, &bft->counter)"
  "(PLANTED(OLD_COUNTER_SIGNS) || @OLD@)")
mutate(tests/sim/bft/liar.c
  "if (self == BFT_NOBODY)"
  "if (PLANTED(COUNTER_RESTARTS)) { actor->counter.view.last = (struct attestation){0}; } @OLD@")
mutate(multicast/bft/core/bft_list.c
  "bft_list_is_signed(trust, next)"
  "(PLANTED(CONFIG_UNSIGNED) || @OLD@)")
mutate(multicast/bft/core/bft_tree.c
  "return behind;"
  "return behind && !PLANTED(ENTRY_AFTER_CONFIG);")
mutate(multicast/bft/core/bft_list.c
  "next->epoch != list->epoch + 1"
  "(!PLANTED(CONFIG_OF_OTHER_EPOCH) && @OLD@)")
mutate(multicast/bft/core/bft_epoch.c
  "bft_witnesses_of(&epoch->list)"
  "(PLANTED(F_CHECKS_END_EPOCH) ? (@OLD@ - is_link(&epoch->own)) : (@OLD@))")
mutate(multicast/bft/core/bft_fetch.c
  "bft_link_of(bft, fetch->epoch)"
  "(PLANTED(EPOCH_CERTIFICATE_LOST) ? (NULL) : (@OLD@))")
mutate(multicast/bft/core/bft_list.c
  "bft_epoch_of(term) == list->epoch"
  "(PLANTED(OTHER_EPOCHS_COUNT) || @OLD@)")
mutate(tests/sim/bft/world.c
  "behind > 0"
  "(PLANTED(CONFIG_HURRIED) ? (behind > next->faults) : (@OLD@))")
mutate(multicast/bft/core/bft_policy.c
  "bft_policy_is_signed(trust, ret)"
  "(PLANTED(SETTINGS_UNSIGNED) || @OLD@)")
mutate(multicast/bft/core/bft_policy.c
  "policy.serial <= shared->policy.serial"
  "(!PLANTED(OLD_SETTINGS) && @OLD@)")
mutate(multicast/bft/core/bft_tree.c
  "bft_policy_of(&bft->settings.trust, entry->block.body, &policy)"
  "(!PLANTED(SETTINGS_UNCUT) && @OLD@)")
mutate(multicast/bft/core/bft_list.c
  "epoch > list->epoch ||"
  "PLANTED(REPLACED_READS) || @OLD@")
mutate(multicast/bft/core/bft_message.c
  "kind == BFT_GIVE"
  "(@OLD@ && !PLANTED(FETCHED_NO_DATA))")
mutate(multicast/bft/core/bft_policy.c
  "< bft_witnesses_of(list)"
  "< (PLANTED(F_VOTES) ? list->faults : bft_witnesses_of(list))")
mutate(multicast/bft/core/bft_policy.c
  "vote.ticks == clock->ticks"
  "(PLANTED(OTHER_TICKS) || @OLD@)")
mutate(multicast/bft/core/bft_policy.c
  "clock->voters = 0;"
  "if (!PLANTED(VOTES_STAY)) { @OLD@ }")
mutate(multicast/bft/core/bft_policy.c
  "bft_is_attested(trust, list, &attestation, ATTESTATION_REPORT)"
  "(PLANTED(VOTES_UNSIGNED) || @OLD@)")
mutate(multicast/bft/core/bft_policy.c
  "reached > list->faults"
  "(PLANTED(F_READINGS) ? (reached >= list->faults) : (@OLD@))")
mutate(multicast/bft/core/bft_policy.c
  "clock->epoch != list->epoch"
  "(!PLANTED(OLD_READINGS) && @OLD@)")
mutate(multicast/bft/core/bft_message.c
  "list->faults + 1"
  "(PLANTED(F_CHECKS_BACKUP) ? (list->faults) : (@OLD@))")
mutate(multicast/bft/core/bft_message.c
  "certificate->at.index > after"
  "(PLANTED(OLD_BACKUP) || @OLD@)")
mutate(multicast/bft/core/bft_packet.c
  "bft_witnesses_of(&list)"
  "(PLANTED(F_ANSWERS) ? (list.faults) : (@OLD@))")
mutate(multicast/bft/counter/counter.c
  "bft_epoch_of(term) == bft_epoch_of(view->promised)"
  "(PLANTED(NOTES_OF_OLD_EPOCHS) || @OLD@)")
mutate(multicast/bft/core/bft_packet.c
  "list.epoch < verifier->list.epoch"
  "(!PLANTED(OLDER_LISTS) && @OLD@)")
mutate(multicast/bft/core/bft_packet.c
  "list.ends_s < now_s"
  "(!PLANTED(LISTS_LAST) && @OLD@)")
