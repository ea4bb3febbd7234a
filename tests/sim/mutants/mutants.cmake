# The planted bugs of the cores (../sim_mutants.h), for ../plant.cmake.

# blank_votes, blank_acknowledges [raft.md]
mutate(multicast/raft/raft.c
  "    if (raft->blank && raft_ignore_while_blank(raft, message)) {"
  "    bool heard = (PLANTED(BLANK_VOTES) && message->kind == WIRE_MESSAGE_VOTE_REQUEST) ||
                 (PLANTED(BLANK_ACKNOWLEDGES) && message->kind == WIRE_MESSAGE_APPEND);
    if (raft->blank && !heard && raft_ignore_while_blank(raft, message)) {")
mutate(multicast/raft/raft_invariants.c
  "    if (raft->blank) {"
  "    if (raft->blank && !PLANTED(BLANK_VOTES) && !PLANTED(BLANK_ACKNOWLEDGES)) {")
mutate(multicast/raft/raft_on_admitted.c
  "    KV_ASSERT(raft->term.value == 0 && raft->log.last.value == 0);"
  "")

# found_by_majority [raft.md]
mutate(multicast/raft/raft_roll_call.c
  "    KV_ASSERT(raft->blank && founders->count == raft->settings.bootstrap.count);"
  "")
mutate(multicast/raft/raft_roll_call.c
  "    if (founders.count == bootstrap->count &&"
  "    if ((founders.count == bootstrap->count || (PLANTED(FOUND_BY_MAJORITY) && founders.count > bootstrap->count / 2)) &&")

mutate(multicast/raft/raft_on_roll_reply.c
  "    return sound;"
  "    return sound || (PLANTED(FOUND_BY_MAJORITY) && self != NULL && self->tag.value == raft->settings.tag.value);")

# admitted_uncommitted, former_life_counts [raft.md]
mutate(multicast/raft/raft_on_vote_request.c
  "    return raft->log.last.value < raft->roll.admitted.value;"
  "    return !PLANTED(ADMITTED_UNCOMMITTED) && raft->log.last.value < raft->roll.admitted.value;")
mutate(multicast/raft/raft_readmit.c
  "    raft_forget_peer(raft, node, call->tag, was_voter);"
  "    raft_forget_peer(raft, node, call->tag, was_voter);
    if (PLANTED(ADMITTED_UNCOMMITTED)) {
        raft_emit_message(raft, WIRE_MESSAGE_ADMITTED, node, 0)->as.admitted = (struct wire_admitted){call->tag, raft->term, {1}};
    }")
mutate(multicast/raft/raft_readmit.c
  "    peer->round_first = ++raft->round;"
  "    ++raft->round;
    peer->round_first = PLANTED(FORMER_LIFE_COUNTS) ? 0 : raft->round;")

# commit_old_term [Raft thesis, figure 3.7]
mutate(multicast/raft/raft_replicate.c
  "commit.value < raft->term_start.value) {"
  "(commit.value < raft->term_start.value && !PLANTED(COMMIT_OLD_TERM))) {")
mutate(multicast/raft/raft_replicate.c
  "KV_ASSERT(raft_log_term(&raft->log, commit).value == raft->term.value);"
  "KV_ASSERT(PLANTED(COMMIT_OLD_TERM) || raft_log_term(&raft->log, commit).value == raft->term.value);")

# The NOOP of a new term hides the bug nearly always, because it travels with the older entries.
mutate(multicast/raft/raft_election.c
  "raft_append_entry(raft, noop);"
  "if (PLANTED(COMMIT_OLD_TERM) && raft->log.last.value > 0) {
      raft->term_start = raft->log.last;
  } else {
      raft_append_entry(raft, noop);
  }")

mutate(multicast/raft/raft_invariants.c
  "KV_ASSERT(last->index.value < raft->term_start.value ||"
  "KV_ASSERT(PLANTED(COMMIT_OLD_TERM) || last->index.value < raft->term_start.value ||")

# quorum_too_small
mutate(multicast/raft/raft_replicate.c
  "return sorted[count / 2];"
  "return sorted[PLANTED(QUORUM_TOO_SMALL) && count > 1 ? count / 2 - 1 : count / 2];")

# leader_counts_unsynced
mutate(multicast/raft/raft_replicate.c
  "raft->log.durable.value : raft->peers[i].match.value;"
  "(PLANTED(LEADER_COUNTS_UNSYNCED) ? raft->log.last.value : raft->log.durable.value) : raft->peers[i].match.value;")

# half_elects
mutate(multicast/raft/raft_election.c
  "if (granted <= raft_voter_count(raft) / 2) {"
  "if (PLANTED(HALF_ELECTS) ? granted < raft_voter_count(raft) / 2 : granted <= raft_voter_count(raft) / 2) {")

# vote_for_any_log
mutate(multicast/raft/raft_on_vote_request.c
  "    return request->last_term.value > last_term.value ||"
  "    return PLANTED(VOTE_FOR_ANY_LOG) || request->last_term.value > last_term.value ||")

# append_unchecked
mutate(multicast/raft/raft_on_append.c
  "    if (previous.value >= log->base.value &&
        raft_log_term(log, previous)"
  "    if (!PLANTED(APPEND_UNCHECKED) && previous.value >= log->base.value &&
        raft_log_term(log, previous)")

# commit_unverified
mutate(multicast/raft/raft_on_append.c
  "    kv_index commit = append->commit.value < equal.value ? append->commit : equal;"
  "    kv_index commit = append->commit.value < equal.value ? append->commit : equal;
    if (PLANTED(COMMIT_UNVERIFIED)) {
        commit = append->commit.value < raft->log.last.value ? append->commit : raft->log.last;
    }")

# duplicate_truncates
mutate(multicast/raft/raft_on_append.c
  "        if (index.value <= log->last.value &&
            raft_log_term(log, index).value == append->entries[i]->term.value) {"
  "        if (index.value <= log->last.value && !(PLANTED(DUPLICATE_TRUNCATES) && index.value > raft->commit.value) &&
            raft_log_term(log, index).value == append->entries[i]->term.value) {")

# read_of_new_leader
mutate(multicast/raft/raft_read.c
  "    if (raft->read_count == 0 || !raft_can_serve(raft)) {"
  "    if (raft->read_count == 0 || (!raft_can_serve(raft) && !PLANTED(READ_OF_NEW_LEADER))) {")
mutate(multicast/raft/raft_read.c
  "        kv_index index = read->index.value > raft->term_start.value ? read->index : raft->term_start;"
  "        kv_index index = read->index.value > raft->term_start.value ? read->index : raft->term_start;
        if (PLANTED(READ_OF_NEW_LEADER)) {
            index = read->index;
        }")

# clock_below_tail
mutate(multicast/order/order_submit.c
  "    entry->timestamp.clock.value = now > above_tail ? now : above_tail;"
  "    entry->timestamp.clock.value = now > above_tail || PLANTED(CLOCK_BELOW_TAIL) ? now : above_tail;")
mutate(multicast/order/order_submit.c
  "    KV_ASSERT(entry->timestamp.clock.value > order_tail_reach(order).value); /* O1 */"
  "    KV_ASSERT(PLANTED(CLOCK_BELOW_TAIL) || entry->timestamp.clock.value > order_tail_reach(order).value);")
mutate(multicast/order/order.c
  "    KV_ASSERT(entry->reach.value >= order_tail_reach(order).value);"
  "    KV_ASSERT(PLANTED(CLOCK_BELOW_TAIL) || entry->reach.value >= order_tail_reach(order).value);")

# floor_ignored: order remembers delivered ids too, so the bug has to be in both
mutate(multicast/order/order_submit.c
  "    if (order_leads(order) && was_here) {"
  "    if (order_leads(order) && was_here && !PLANTED(FLOOR_IGNORED)) {")
mutate(partition/engine/engine_judge.c
  "    if (id.sequence <= floor) {"
  "    if (PLANTED(FLOOR_IGNORED) && id.sequence <= floor) {
        *ret = NULL;
        return ENGINE_JUDGED_EXECUTE;
    }
    if (id.sequence <= floor) {")
mutate(partition/engine/engine_run.c
  "    if (session == NULL) {
        return;
    }"
  "    if (session == NULL || (PLANTED(FLOOR_IGNORED) && reply->id.sequence <= session->floor)) {
        return;
    }")

# record_forgotten
mutate(partition/engine/engine_run.c
  "    engine_record_put(&engine->sessions, session, reply, verdict);"
  "    engine_record_put(&engine->sessions, session, reply, verdict);
    if (PLANTED(RECORD_FORGOTTEN)) {
        engine_record_prune(&engine->sessions, session, reply->id.sequence);
    }")

# session_comes_back
mutate(partition/engine/engine_session.c
  "    return kv_session_compare(id, sessions->floor) > 0;"
  "    return PLANTED(SESSION_COMES_BACK) || kv_session_compare(id, sessions->floor) > 0;")

# floor_includes_current, floor_unanswered
mutate(client/core/client_send.c
  "        .floor = operation->session == NULL ? 0 : operation->session->floor,"
  "        .floor = operation->session == NULL ? 0
                 : PLANTED(FLOOR_INCLUDES_CURRENT) ? operation->id.sequence
                 : PLANTED(FLOOR_UNANSWERED) ? operation->id.sequence - 1
                 : operation->session->floor,")

# retry_as_new
mutate(client/core/client_send.c
  "        .id = operation->id,
        .mode"
  "        .id = PLANTED(RETRY_AS_NEW) && operation->session != NULL && operation->sendings > operation->leg_count
              ? (kv_message_id){operation->id.session, operation->id.sequence + 50u + operation->sendings, 0}
              : operation->id,
        .mode")

# attempt_on_timeout
mutate(client/core/client_send.c
  "    leg->avoid = leg->target;
    leg->around = !alone;"
  "    leg->avoid = leg->target;
    leg->around = !alone;
    operation->id.attempt += PLANTED(ATTEMPT_ON_TIMEOUT) && operation->session != NULL ? 1 : 0;")

# claims_not_executed
mutate(client/core/client_operation.c
  "    if (result == CLIENT_IN_DOUBT && operation->read_only) {"
  "    if (result == CLIENT_IN_DOUBT && (operation->read_only || PLANTED(CLAIMS_NOT_EXECUTED))) {")

# vote_at_delivery
mutate(partition/engine/engine_queue.c
  "    place->run->blocked++;
    TAILQ_INSERT_TAIL"
  "    place->run->blocked +=
        PLANTED(VOTE_AT_DELIVERY) && kv_group_set_count(place->run->destinations) > 1 ? 0 : 1;
    TAILQ_INSERT_TAIL")
mutate(partition/engine/engine_queue.c
  "    if (place->granted) {
        return;
    }"
  "    if (PLANTED(VOTE_AT_DELIVERY) && kv_group_set_count(run->destinations) > 1) {
        place->granted = true;
    }
    if (place->granted) {
        return;
    }")

# votes_not_awaited
mutate(partition/engine/engine_run.c
  "    return present == (uint32_t)kv_group_set_count(run->awaits);"
  "    return PLANTED(VOTES_NOT_AWAITED) || present == (uint32_t)kv_group_set_count(run->awaits);")
mutate(partition/engine/engine_run.c
  "if (engine->footprint.elastic.ranges != NULL &&"
  "if (PLANTED(VOTES_NOT_AWAITED) && !signal->present) { continue; }
   if (engine->footprint.elastic.ranges != NULL &&")

# remote_not_logged
mutate(partition/engine/engine_signal.c
  "    if (!engine->leads || !signal->present"
  "    if (PLANTED(REMOTE_NOT_LOGGED) || !engine->leads || !signal->present")

# ack_before_log
mutate(partition/engine/engine_signal.c
  "    if (finished || (run != NULL && (signal == NULL || signal->logged))) {"
  "    if (PLANTED(ACK_BEFORE_LOG) && run != NULL && signal != NULL) {
        engine_send_ack(engine, heard->id, group, KV_NODE_NONE);
    }
    if (finished || (run != NULL && (signal == NULL || signal->logged))) {")

# forget_unacknowledged
mutate(partition/engine/engine_run.c
  "        needed = needed || !run->owed[i].acknowledged;"
  "        needed = needed || (!run->owed[i].acknowledged && !PLANTED(FORGET_UNACKNOWLEDGED));")

# forget_unlogged
mutate(partition/engine/engine_run.c
  "        needed = needed || !run->signals[i].logged;"
  "        needed = needed || (!run->signals[i].logged && !PLANTED(FORGET_UNLOGGED));")

# hints_recorded
mutate(partition/engine/engine_run.c
  "    if (engine_strip_hints(&engine->answer)) {"
  "    if (!PLANTED(HINTS_RECORDED) && engine_strip_hints(&engine->answer)) {")

# no_not_recorded
mutate(partition/engine/engine_run.c
  "    reply->answer = kv_buffer_slice(&engine->answer_bytes);
    engine_emit_reply(engine, reply);"
  "    reply->answer = kv_buffer_slice(&engine->answer_bytes);
    engine_emit_reply(engine, reply);
    if (PLANTED(NO_NOT_RECORDED) && session != NULL &&
        (verdict == WIRE_VERDICT_STALE || verdict == WIRE_VERDICT_PINNED)) {
        engine_record_unplant(&engine->sessions, session, reply->id.sequence);
        return;
    }")
mutate(partition/engine/engine_run.c
  "#include \"partition/engine/engine_internal.h\""
  "#include \"partition/engine/engine_internal.h\"
void engine_record_unplant(struct engine_sessions *sessions, struct engine_session *session, uint64_t sequence);")
mutate(partition/engine/engine_record.c
  "void engine_record_prune("
  "void engine_record_unplant(struct engine_sessions *sessions, struct engine_session *session, uint64_t sequence);
void engine_record_unplant(struct engine_sessions *sessions, struct engine_session *session, uint64_t sequence)
{
    struct engine_record *record = engine_record_find(session, sequence);
    if (record != NULL) {
        engine_record_drop(sessions, session, record);
    }
}

void engine_record_prune(")

# read_ignores_queues
mutate(partition/engine/engine_execute.c
  "    if (everything ? engine_scan_is_free(engine) : engine_queue_is_free(engine)) {"
  "    if (PLANTED(READ_IGNORES_QUEUES) || (everything ? engine_scan_is_free(engine) : engine_queue_is_free(engine))) {")

# runs_not_saved
mutate(partition/engine/engine_save.c
  "    kv_le_write_u32(ret, engine->run_count);"
  "    kv_le_write_u32(ret, PLANTED(RUNS_NOT_SAVED) ? 0 : engine->run_count);
    if (PLANTED(RUNS_NOT_SAVED)) {
        return;
    }")

# stub_ignored_on_create
mutate(partition/kv/kv_vote.c
  "                (state->present || kv_has_stub(machine, command->keys[i]))) {"
  "                (state->present || (!PLANTED(STUB_IGNORED_ON_CREATE) && kv_has_stub(machine, command->keys[i])))) {")

# stub_ignored
mutate(partition/kv/kv_places.c
  "!kv_has_stub(machine, key)
               ? KV_ABSENT"
  "(PLANTED(STUB_IGNORED) || !kv_has_stub(machine, key))
               ? KV_ABSENT")

# absent_move_is_stale [placement verdict, TR1]
mutate(partition/kv/kv_vote.c
  "            if (kv_presence_of(machine, command->keys[i], &unused) == KV_ABSENT) {"
  "            if (kv_presence_of(machine, command->keys[i], &unused) == KV_ABSENT &&
                !(PLANTED(ABSENT_MOVE_IS_STALE) && command->op == WIRE_OP_MOVE)) {")

# move_keeps_source
mutate(partition/kv/kv_execute.c
  "(void)kv_drop_row(machine, key);"
  "if (!PLANTED(MOVE_KEEPS_SOURCE)) { @OLD@ }")

# borrow_not_returned
mutate(partition/kv/kv_execute.c
  "        if ((duties & WIRE_DUTY_OWNER) != 0 && item->has_value) {"
  "        if ((duties & WIRE_DUTY_OWNER) != 0 && item->has_value && !PLANTED(BORROW_NOT_RETURNED)) {")

# create_without_oracle
mutate(partition/command/footprint.c
  "        return parties.places ? WIRE_DUTY_ORACLE : 0;"
  "        return parties.places && !(PLANTED(CREATE_WITHOUT_ORACLE) && command->op == WIRE_OP_CREATE) ? WIRE_DUTY_ORACLE : 0;")

# delete_without_home, move_without_home
mutate(partition/command/footprint.c
  "    if (kv_group_equal(group, parties.home) && (parties.places || command->op == WIRE_OP_CREATE || locks_homes(command))) {"
  "    if (kv_group_equal(group, parties.home) && (parties.places || command->op == WIRE_OP_CREATE || locks_homes(command)) &&
        !(PLANTED(DELETE_WITHOUT_HOME) && command->op == WIRE_OP_DELETE) &&
        !(PLANTED(MOVE_WITHOUT_HOME) && command->op == WIRE_OP_MOVE &&
          !kv_group_equal(parties.home, parties.owner) && !kv_group_equal(parties.home, parties.target))) {")

# oracle_deletes_alone
mutate(partition/placement/placement_footprint.c
  "    if (command->policy == WIRE_POLICY_BORROW) {"
  "    if (PLANTED(ORACLE_DELETES_ALONE) && command->op == WIRE_OP_DELETE &&
        kv_group_equal(context->group, KV_GROUP_ORACLE)) {
        ret->awaits = (kv_group_set){0};
    }
    if (command->policy == WIRE_POLICY_BORROW) {")

# pins_ignored
mutate(oracle/core/oracle_vote.c
  "        } else if (!execution && oracle_is_pinned(machine, command->keys[i])) {"
  "        } else if (!execution && !PLANTED(PINS_IGNORED) && oracle_is_pinned(machine, command->keys[i])) {")

# exec_goes_home
mutate(oracle/core/oracle_pins.c
  "        const kv_group_id owner = command->op == WIRE_OP_CREATE"
  "        const kv_group_id owner = command->op == WIRE_OP_CREATE || PLANTED(EXEC_GOES_HOME)")

# lock_token_unchecked [locks.md, L4]
mutate(partition/engine/engine_lock.c
  "    } else if (run->refusal == WIRE_VERDICT_OK) {
        run->refusal = WIRE_VERDICT_LOCK_LOST;
    }
    if (engine->gate.closed) {"
  "    } else if (run->refusal == WIRE_VERDICT_OK && !PLANTED(LOCK_TOKEN_UNCHECKED)) {
        run->refusal = WIRE_VERDICT_LOCK_LOST;
    }
    if (engine->gate.closed) {")

# lock_renewal_ignored [locks.md, T4, T5]
mutate(oracle/core/oracle_leases.c
  "        lease->renewals++;"
  "        if (PLANTED(LOCK_RENEWAL_IGNORED)) {
            leases->digest += lease_hash(lease);
            return;
        }
        lease->renewals++;")

# lock_renewals_add_up, lock_unlock_waits [locks.md, T4, T8]
mutate(oracle/core/oracle_leases.c
  "    lease->left = (uint64_t)asked->ttl_ms * 1000;"
  "    lease->left = (PLANTED(LOCK_RENEWALS_ADD_UP) ? lease->left : 0) + (uint64_t)asked->ttl_ms * 1000;")
mutate(oracle/core/oracle_leases.c
  "        lease->unlocked = true;
        lease_end(leases, lease);"
  "        lease->unlocked = true;
        if (!PLANTED(LOCK_UNLOCK_WAITS)) {
            lease_end(leases, lease);
        }")

# lock_time_of_another [locks.md, T2]
mutate(partition/engine/engine_timer.c
  "        engine->time_from = engine->now;
        engine->time_since = engine->cursor;
    }
    uint64_t us"
  "        engine->time_from = PLANTED(LOCK_TIME_OF_ANOTHER) ? (kv_instant){0} : engine->now;
        engine->time_since = engine->cursor;
    }
    uint64_t us")

# life_move_unbinds [locks.md, K7]
mutate(partition/kv/kv_vote.c
  "        item->bond = kv_bond_sent(machine, &state.bond);"
  "        if (!PLANTED(LIFE_MOVE_UNBINDS)) {
            item->bond = kv_bond_sent(machine, &state.bond);
        }")

# life_session_unqueued [locks.md, K3]
mutate(partition/kv/kv_lives.c
  "        add_leases(machine, &leases, /* write */ false, footprint);"
  "        if (!PLANTED(LIFE_SESSION_UNQUEUED)) {
            add_leases(machine, &leases, false, footprint);
        }")

# life_short [locks.md, K4]
mutate(partition/kv/kv_lives.c
  "    const uint64_t now = machine->context.time_us;
    return us <"
  "    const uint64_t now = machine->context.time_us;
    us -= PLANTED(LIFE_SHORT) ? us / 4 + SLACK_US : 0;
    return us <")

# life_time_of_execution [locks.md, K4]
mutate(partition/engine/engine_run.c
  "        .time_us = run->time_us,"
  "        .time_us = PLANTED(LIFE_TIME_OF_EXECUTION) ? engine->clock.now_us : run->time_us,")

# life_forward_lost [locks.md, K6]
mutate(partition/engine/engine_signal.c
  "    if (!engine->leads || !kv_message_id_is_own(forward->id) ||"
  "    if (PLANTED(LIFE_FORWARD_LOST) || !engine->leads || !kv_message_id_is_own(forward->id) ||")

# cross_company_for_ever
mutate(multicast/order/order_company.c
  "company->due = kv_instant_add(order->now, order->settings.company_us); } company->entries"
  "company->due = PLANTED(CROSS_COMPANY_FOR_EVER) ? KV_INSTANT_NEVER : kv_instant_add(order->now, order->settings.company_us); } company->entries")

# cross_awaited_waits
mutate(multicast/order/order_company.c
  "if (awaited ||"
  "if ((awaited && !PLANTED(CROSS_AWAITED_WAITS)) ||")

# cross_list_not_made
mutate(multicast/order/order_timer.c
  "} else { order_maybe_resolve(order, message);"
  "} else if (!PLANTED(CROSS_LIST_NOT_MADE)) { order_maybe_resolve(order, message);")

# cross_vote_tells_nothing
mutate(multicast/order/order_company.c
  "remote->kind = WIRE_ENTRY_RESOLVING;"
  "remote->kind = PLANTED(CROSS_VOTE_TELLS_NOTHING) ? WIRE_ENTRY_REMOTE : WIRE_ENTRY_RESOLVING;")

# cross_settled_early
mutate(multicast/order/order_send.c
  "done->settled = kv"
  "done->settled = PLANTED(CROSS_SETTLED_EARLY) || kv")

# cross_tentative_above_f
mutate(multicast/order/order_tentative.c
  "covered = likely"
  "covered = PLANTED(CROSS_TENTATIVE_ABOVE_F) || likely")

# cross_tentative_not_next
mutate(multicast/order/order_tentative.c
  "next = second"
  "next = PLANTED(CROSS_TENTATIVE_NOT_NEXT) || second")

# cross_tentative_queued
mutate(partition/engine/engine_tentative.c
  "engine_queue_is_free(engine)"
  "(PLANTED(CROSS_TENTATIVE_QUEUED) || engine_queue_is_free(engine))")

# cross_tentative_any_time
mutate(partition/engine/engine_tentative.c
  "kv_timestamp_compare(vote->timestamp, run->timestamp) == 0"
  "(PLANTED(CROSS_TENTATIVE_ANY_TIME) || kv_timestamp_compare(vote->timestamp, run->timestamp) == 0)")

# cross_early_ack_any_id
mutate(partition/engine/engine_signal.c
  "&& kv_message_id_equal(early->id, id);"
  "&& (PLANTED(CROSS_EARLY_ACK_ANY_ID) || kv_message_id_equal(early->id, id));")

# cross_votes_settle_all
mutate(multicast/order/order_log.c
  "? vote->destinations :"
  "? (PLANTED(CROSS_VOTES_SETTLE_ALL) ? message->entry->destinations : vote->destinations) :")

# cross_bare_proposed
mutate(multicast/order/order_on_soft.c
  "if (known == NULL && soft->bare) {"
  "if (known == NULL && soft->bare && !PLANTED(CROSS_BARE_PROPOSED)) {")

# cross_bare_again
mutate(multicast/order/order_send.c
  "bare = follows_request &&"
  "bare = (follows_request || PLANTED(CROSS_BARE_AGAIN)) &&")

# cross_trim_own_value
mutate(partition/command/trim.c
  "step->key, &step->value"
  "PLANTED(CROSS_TRIM_OWN_VALUE) ? i % scratch->key_count : step->key, &step->value")

# cross_hollow_refused
mutate(multicast/order/order_on_soft.c
  "struct order_submit submit = {"
  "static struct wire_command seen; if (PLANTED(CROSS_HOLLOW_REFUSED) && wire_command_decode(soft->body, &seen) == STATUS_OK && seen.trimmed_for.value != 0) { return; } struct order_submit submit = {")
mutate(multicast/order/order_on_soft.c
  "/* [X9] The sequence"
  "#include \"partition/command/command.h\"\n@OLD@")

# cross_hollow_votes_ok
mutate(partition/kv/kv_vote.c
  "if (wire_command_is_hollow("
  "if (!PLANTED(CROSS_HOLLOW_VOTES_OK) && wire_command_is_hollow(")

# cross_hollow_filled
mutate(multicast/order/order_submit.c
  "if (known != NULL) {"
  "if (known != NULL && PLANTED(CROSS_HOLLOW_FILLED) && submit->request_bytes != 0) { struct order_message *filled = order_messages_find(&order->messages, submit->id); struct wire_entry *full = wire_entry_new(WIRE_ENTRY_PROPOSE, submit->body); full->term = known->entry->term; full->index = known->entry->index; full->id = known->entry->id; full->destinations = known->entry->destinations; full->floor = known->entry->floor; full->timestamp = known->entry->timestamp; full->reach = known->entry->reach; wire_entry_drop(&filled->entry); filled->entry = full; } if (known != NULL) {")

# cross_plain_hides_guard
mutate(partition/kv/kv_vote.c
  "&& own->guards_hold &&"
  "&& (own->guards_hold || PLANTED(CROSS_PLAIN_HIDES_GUARD)) &&")

# cross_plain_hides_step
mutate(partition/kv/kv_vote.c
  "own->branches[WIRE_BRANCH_THEN].verdict == WIRE_VERDICT_OK"
  "(own->branches[WIRE_BRANCH_THEN].verdict == WIRE_VERDICT_OK || PLANTED(CROSS_PLAIN_HIDES_STEP))")

# gather_one_round
mutate(client/core/client_gather.c
  "gather->round == ROUND_VALUES && !client_is_alone(operation)) {"
  "gather->round == ROUND_VALUES && !client_is_alone(operation) && !PLANTED(GATHER_ONE_ROUND)) {")

# gather_same_id
mutate(client/core/client_gather.c
  "operation->id = client_read_id("
  "operation->id = PLANTED(GATHER_SAME_ID) && round == ROUND_STAMPS ? operation->id : client_read_id(")

# gather_no_version
mutate(partition/kv/kv_read.c
  "state->present ? state->version :"
  "state->present && !PLANTED(GATHER_NO_VERSION) ? state->version :")

# gather_no_removal
mutate(partition/kv/kv_places.c
  "note_removal_of(machine, key); return true;"
  "if (!PLANTED(GATHER_NO_REMOVAL)) { note_removal_of(machine, key); } return true;")

# elastic_home_unjudged
mutate(partition/kv/kv_places.c
  "return (duties & WIRE_DUTY_HOME) != 0 ||"
  "return (!PLANTED(ELASTIC_HOME_UNJUDGED) && (duties & WIRE_DUTY_HOME) != 0) ||")

# elastic_unlisted
mutate(partition/kv/kv_places.c
  "if (machine->drive.lists != NULL"
  "if (!PLANTED(ELASTIC_UNLISTED) && machine->drive.lists != NULL")

# elastic_fence_overtaken
mutate(partition/engine/engine_fence.c
  "if (touches(fence, run)"
  "if (!PLANTED(ELASTIC_FENCE_OVERTAKEN) && touches(fence, run)")

# elastic_fence_overtakes
mutate(partition/engine/engine_fence.c
  "touches(fence, front)"
  "(!PLANTED(ELASTIC_FENCE_OVERTAKES) && touches(fence, front))")

# elastic_locks_ignored
mutate(partition/engine/engine_fence.c
  "wait_for_all(fence, &engine->held)"
  "if (!PLANTED(ELASTIC_LOCKS_IGNORED)) wait_for_all(fence, &engine->held)")

# elastic_own_decision
mutate(partition/engine/engine_fence.c
  "if (decision->present && decision->verdict"
  "if (!(PLANTED(ELASTIC_OWN_DECISION) && run->blocked > 1) && decision->present && decision->verdict")

# elastic_any_version
mutate(partition/kv/kv_handover.c
  "if (kv_timestamp_compare(listed->copied, state.version) == 0"
  "if ((PLANTED(ELASTIC_ANY_VERSION) && listed->copied.clock.value != 0) || kv_timestamp_compare(listed->copied, state.version) == 0")

mutate(partition/kv/kv_handover.c
  "return kv_timestamp_compare(copy.version"
  "return PLANTED(ELASTIC_ANY_VERSION) || kv_timestamp_compare(copy.version")

# elastic_report_ignored
mutate(partition/kv/kv_handover.c
  "if (verdict != WIRE_VERDICT_OK"
  "if (!(PLANTED(ELASTIC_REPORT_IGNORED) && verdict == WIRE_VERDICT_NOT_FOUND) && verdict != WIRE_VERDICT_OK")

# elastic_stubs_stay
mutate(partition/kv/kv_handover.c
  "kv_put_stub(machine,"
  "if (!PLANTED(ELASTIC_STUBS_STAY)) kv_put_stub(machine,")

# elastic_bonds_stay
mutate(partition/kv/kv_handover.c
  "item.version, &bond)"
  "item.version, PLANTED(ELASTIC_BONDS_STAY) ? &KV_BOND_NONE : &bond)")

# elastic_no_sessions
mutate(partition/kv/kv_handover.c
  "wire_reader_rest(&reader) > 0"
  "!PLANTED(ELASTIC_NO_SESSIONS) && wire_reader_rest(&reader) > 0")

# elastic_copy_unordered
mutate(partition/placement/placement_footprint.c
  "ret->elastic.receipt ="
  "ret->count -= PLANTED(ELASTIC_COPY_UNORDERED), ret->elastic.receipt =")

# elastic_entry_stays
mutate(oracle/core/oracle_directory.c
  "if (key.size > 0"
  "if (!PLANTED(ELASTIC_ENTRY_STAYS) && key.size > 0")

# split_edge_unsaved
mutate(partition/kv/kv_save.c
  "sound = placement_splits_load(&machine->moves.splits, reader);"
  "@OLD@ if (PLANTED(SPLIT_EDGE_UNSAVED)) { placement_splits_clear(&machine->moves.splits); }")

# split_false_home
mutate(partition/kv/kv_places.c
  "return placement_home_of(&machine->moves.splits, &machine->homes, key);"
  "if (PLANTED(SPLIT_FALSE_HOME) && machine->homes.of[wire_bucket_in(&machine->homes, key)] == machine->group.value) {
       return machine->group;
   } @OLD@")

# split_ends_early
mutate(partition/kv/kv_handover.c
  "placement_pack_edge(ret, kv_buffer_slice(&list->part_end));"
  "if (!PLANTED(SPLIT_ENDS_EARLY)) { @OLD@ }")

# split_other_target, split_abandoned
mutate(oracle/core/oracle_directory.c
  "to = split != NULL ?"
  "to = split != NULL && !PLANTED(SPLIT_OTHER_TARGET) ?")
mutate(partition/kv/kv_drive.c
  "return split != NULL ?"
  "return split != NULL && !PLANTED(SPLIT_OTHER_TARGET) && !PLANTED(SPLIT_ABANDONED) ?")

# split_unlisted
mutate(partition/kv/kv_lists.c
  "    struct kv_list *list = &lists->of[bucket];
    if (list->open && is_below(key, &list->part_end)) {"
  "    struct kv_list *list = &lists->of[bucket];
    if (PLANTED(SPLIT_UNLISTED) && !(list->open && is_below(key, &list->part_end))) { return; }
    if (list->open && is_below(key, &list->part_end)) {")

# split_end_forgotten
mutate(partition/kv/kv_lists.c
  "kv_buffer_append(&list->end, cut.key.data, cut.key.size);"
  "if (!PLANTED(SPLIT_END_FORGOTTEN)) { @OLD@ }")

# split_divided_runs
mutate(partition/kv/calls/kv_calls.c
  "if (split != NULL &&"
  "if (!PLANTED(SPLIT_DIVIDED_RUNS) && split != NULL &&")

# calls_own_is_enough
mutate(partition/engine/engine_verify.c
  "if (2 * alike > tally->voters) {"
  "if (2 * alike > tally->voters || PLANTED(CALLS_OWN_IS_ENOUGH)) {")

# calls_token_twice
mutate(partition/engine/engine_verify.c
  "!kv_node_equal(token->node, message->from)"
  "(!kv_node_equal(token->node, message->from) || PLANTED(CALLS_TOKEN_TWICE))")

# calls_no_redo
mutate(partition/engine/engine_verify.c
  "if (2 * tally.count <= tally.voters) {"
  "if (2 * tally.count <= tally.voters || PLANTED(CALLS_NO_REDO)) {")

# calls_keeps_own
mutate(partition/engine/engine_batch.c
  "const bool settled = engine_batch_round(batch) == ENGINE_ROUND_SETTLED"
  "const bool settled = !(PLANTED(CALLS_KEEPS_OWN) && batch->own.round != 0) && engine_batch_round(batch) == ENGINE_ROUND_SETTLED")

# calls_computes_again
mutate(partition/engine/engine_batch.c
  "kv_buffer_append(&batch->run->no, settle.outcome.data, settle.outcome.size);"
  "kv_buffer_append(&batch->run->no, settle.outcome.data, settle.outcome.size);
   if (PLANTED(CALLS_COMPUTES_AGAIN) && settle.outcome.size > 0 && !kv_slice_equal(settle.outcome, kv_buffer_slice(&batch->own.outcome))) {
     kv_buffer_clear(&batch->run->no); batch->verifies = false; }")

# calls_seal_unchecked
mutate(partition/calls/calls_batch.c
  "kv_le_read_u64(&seal) =="
  "PLANTED(CALLS_SEAL_UNCHECKED) || kv_le_read_u64(&seal) ==")

# calls_second_verdict
mutate(partition/engine/engine_batch.c
  "round <= engine_batch_round(batch)"
  "(round <= engine_batch_round(batch) && !PLANTED(CALLS_SECOND_VERDICT))")

# calls_answer_early
mutate(partition/engine/engine_verify.c
  "engine->batches.at.us = 0;"
  "engine->batches.at.us = 0;
   if (PLANTED(CALLS_ANSWER_EARLY) && engine->leads && batch->own.round != 0 && kv_slice_equal(heard->payload, kv_buffer_slice(&batch->own.outcome))) {
     const struct machine_calls early = {MACHINE_CALLS_SETTLE, engine_tag_name(batch->tag), .batch = run->timestamp, .outcome = heard->payload};
     struct kv_buffer *body = &engine->batches.orders[ENGINE_BATCH_ORDERS_MAX - 1];
     kv_buffer_clear(body);
     engine->machine.ops->calls->settle(engine->machine.state, &early, body);
     *engine_emit_submit(engine) = (struct machine_dispatch){.id = {.sequence = engine->now.us, .attempt = KV_ATTEMPT_OWN},
       .destinations = run->destinations, .body = kv_buffer_slice(body)};
     engine_on_settle(engine, early); }")

# calls_wakes_nobody
mutate(partition/calls/calls_table.c
  "if (entry->parked && kv_slice_equal("
  "if (!PLANTED(CALLS_WAKES_NOBODY) && entry->parked && kv_slice_equal(")

# calls_overtaken
mutate(partition/engine/engine_tag.c
  "if (last != NULL) {"
  "if (last != NULL && !PLANTED(CALLS_OVERTAKEN)) {")

# calls_overtakes
mutate(partition/engine/engine_tag.c
  "if (batch->run->refusal == WIRE_VERDICT_OK &&"
  "if (!PLANTED(CALLS_OVERTAKES) && batch->run->refusal == WIRE_VERDICT_OK &&")

# calls_stay_behind
mutate(partition/kv/kv_handover.c
  "calls_table_drop_bucket(&machine->calls.table, passage.bucket, edge);"
  "if (!PLANTED(CALLS_STAY_BEHIND)) { @OLD@ }")

# calls_tags_unasked
mutate(partition/kv/calls/kv_tags.c
  "rows = 1; !machine->homes.tags &&"
  "rows = 1; !PLANTED(CALLS_TAGS_UNASKED) && !machine->homes.tags &&")

# calls_key_leaves
mutate(oracle/core/oracle_tags.c
  "return wire_has_tag(command->keys[i])"
  "return !PLANTED(CALLS_KEY_LEAVES) && wire_has_tag(command->keys[i])")

# ---- Offers, vetoes and passing [isolation.md] ----

# offer_from_facts
mutate(multicast/order/order_facts.c
  "const bool needs_votes ="
  "if (PLANTED(OFFER_FROM_FACTS) && message->offer.phase == ORDER_OFFER_OPEN && order_leads(order)) { order_offer_place(order, message, ORDER_OFFER_PLACED, final); } const bool needs_votes =")
mutate(multicast/order/order_log.c
  "order_offer_place(order, item->message,"
  "if (item->message->offer.phase != ORDER_OFFER_OPEN && PLANTED(OFFER_FROM_FACTS)) { return; } order_offer_place(order, item->message,")

# offer_tentative
mutate(multicast/order/order_tentative.c
  "first->offer.phase != ORDER_OFFER_NONE ||"
  "(first->offer.phase != ORDER_OFFER_NONE && !PLANTED(OFFER_TENTATIVE)) ||")

# offer_place_low
mutate(multicast/order/order_offer.c
  "entry->reach = tail.value > timestamp.clock.value ?"
  "entry->reach = PLANTED(OFFER_PLACE_LOW) || tail.value > timestamp.clock.value ?")
mutate(multicast/order/order.c
  "case WIRE_ENTRY_VETO: return reaches;"
  "case WIRE_ENTRY_VETO: return reaches || PLANTED(OFFER_PLACE_LOW);")

# offer_veto_of_propose: a PROPOSE is treated as an offer until it is delivered from facts
mutate(multicast/order/order_messages.c
  "entry->kind == WIRE_ENTRY_OFFER ?"
  "entry->kind == WIRE_ENTRY_OFFER || PLANTED(OFFER_VETO_OF_PROPOSE) ?")
mutate(multicast/order/order_facts.c
  "if (PLANTED(OFFER_FROM_FACTS) &&"
  "if ((PLANTED(OFFER_FROM_FACTS) || (PLANTED(OFFER_VETO_OF_PROPOSE) && message->entry->kind == WIRE_ENTRY_PROPOSE)) &&")
mutate(multicast/order/order_log.c
  "&& PLANTED(OFFER_FROM_FACTS))"
  "&& (PLANTED(OFFER_FROM_FACTS) || PLANTED(OFFER_VETO_OF_PROPOSE)))")
mutate(multicast/order/order_save.c
  "order->unresolved += entry->kind == WIRE_ENTRY_PROPOSE &&"
  "order->unresolved += entry->kind == WIRE_ENTRY_PROPOSE && !PLANTED(OFFER_VETO_OF_PROPOSE) &&")

# offer_veto_votes_ok
mutate(partition/engine/engine_run.c
  "engine_owe(engine, run, kv_group_set_take(&left), run->verdict,"
  "if (PLANTED(OFFER_VETO_VOTES_OK) && run->veto.phase != ENGINE_VETO_NONE) { engine_owe(engine, run, kv_group_set_take(&left), engine->machine.ops->vote(engine->machine.state), true); continue; }
   engine_owe(engine, run, kv_group_set_take(&left), run->verdict,")

# offer_veto_sent_early
mutate(partition/engine/engine_signal.c
  "if (run->veto.phase == ENGINE_VETO_WITHHELD) {"
  "if (run->veto.phase == ENGINE_VETO_WITHHELD && !PLANTED(OFFER_VETO_SENT_EARLY)) {")
mutate(partition/engine/engine_signal.c
  "run->veto.phase == ENGINE_VETO_NONE ?"
  "run->veto.phase == ENGINE_VETO_NONE || PLANTED(OFFER_VETO_SENT_EARLY) ?")

# offer_revoke_same_id
mutate(oracle/core/oracle_leases.c
  "if (lease->held && lease->renewals == vetoed_renewals) {"
  "if (lease->held && lease->renewals == vetoed_renewals && !PLANTED(OFFER_REVOKE_SAME_ID)) {")

# offer_pass_unsettled, offer_pass_delivered, offer_pass_per_batch
mutate(multicast/order/order_log.c
  "if (order->unresolved == 0) { order_pass(order);"
  "bool waits = false;
   for (const struct order_message *m = order->candidates.earliest; m != NULL && PLANTED(OFFER_PASS_DELIVERED); m = m->later) { waits = waits || m->entry->kind == WIRE_ENTRY_PROPOSE; }
   if (order->unresolved == 0 || PLANTED(OFFER_PASS_UNSETTLED) || (PLANTED(OFFER_PASS_DELIVERED) && !waits)) { order_pass(order);")
mutate(multicast/order/order_pass.c
  "KV_ASSERT(order->unresolved == 0); /* [O10] passing needs a settled log */"
  "")
mutate(multicast/order/order_log.c
  "if (order->candidates.offers > 0) {"
  "const struct order_tail_item *next = order_tail_first(&order->tail);
   if (order->candidates.offers > 0 && !(PLANTED(OFFER_PASS_PER_BATCH) && next != NULL && next->index.value <= commit.value)) {")

# offer_pass_any_key, offer_pass_waiters, offer_pass_mark
mutate(multicast/order/order_pass.c
  "const uint32_t count = (uint32_t)"
  "const uint32_t count = PLANTED(OFFER_PASS_ANY_KEY) ? 0 : (uint32_t)")
mutate(multicast/order/order_pass.c
  "set_free(pass, claims, claims->passing == ORDER_PASSES && claims->blocked == 0 &&"
  "bool open = false;
   for (uint32_t i = 0; i < claims->count && PLANTED(OFFER_PASS_WAITERS) && claims->message->claims != NULL && claims->blocked > 0; i++) {
       struct order_line *line = NULL;
       HASH_FIND_BYHASHVALUE(hh, pass->lines, &claims->of[i].key, sizeof(uint64_t), (unsigned)claims->of[i].key, line);
       for (struct order_claim *c = line == NULL ? NULL : TAILQ_FIRST(&line->claims); c != NULL && compare(c->owner, claims) < 0; c = TAILQ_NEXT(c, link)) { open = open || !order_message_is_ready(c->owner->message); }
   }
   set_free(pass, claims, claims->passing == ORDER_PASSES && (claims->blocked == 0 || (PLANTED(OFFER_PASS_WAITERS) && !open)) &&")
mutate(partition/placement/placement_passing.c
  "return op == WIRE_OP_MARK ||"
  "return (op == WIRE_OP_MARK && !PLANTED(OFFER_PASS_MARK)) ||")

# offer_pass_moves_cursor
mutate(multicast/order/order_deliver.c
  ".cursor = order->cursor, .vetoed"
  ".cursor = PLANTED(OFFER_PASS_MOVES_CURSOR) ? order->horizon : order->cursor, .vetoed")
