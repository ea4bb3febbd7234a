/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_leases_read: answers LOCKS and SESSIONS. The rows of LOCKS are those of the leases in the
 * order in which they began, and then those of the waiters by ticket. */
#include <stdio.h>

#include "oracle/core/oracle_internal.h"

/* A row's text begins with room for its key, if that is a token. */
#define KEY_TEXT_BYTES 24

/* A question about a key shows this many waiters of each mode. The first may be the asker. */
#define WAITERS_SHOWN 2

/* A lock's text has the state, the mode, the token, the client, the age and the milliseconds that
 * are left: "held write 1234.1 5678 12 9988". A session's text has only the last three. */
static kv_slice lease_text(const struct oracle_leases *leases, const struct oracle_lease *lease,
                           char *text)
{
    const size_t room = ORACLE_LEASE_TEXT_BYTES - KEY_TEXT_BYTES;
    const uint64_t left_us = lease->left > leases->idle_us ? lease->left - leases->idle_us : 0;
    size_t size = 0;
    if (lease->locks) {
        size = (size_t)snprintf(text, room, "%s %s %llu.%u ", lease->held ? "held" : "waits",
                                lease->shared ? "read" : "write",
                                (unsigned long long)lease->key.clock, (unsigned)lease->key.group);
    }
    size += (size_t)snprintf(text + size, room - size, "%llu %llu %llu",
                             (unsigned long long)lease->session.registered.clock.value,
                             (unsigned long long)(oracle_leases_now(leases) - lease->since) / 1000,
                             (unsigned long long)(lease->held ? left_us / 1000 : 0));
    return kv_slice_of(text, size);
}

static kv_slice token_text(struct oracle_session_key key, char text[KEY_TEXT_BYTES])
{
    const int size = snprintf(text, KEY_TEXT_BYTES, "%llu.%u", (unsigned long long)key.clock,
                              (unsigned)key.group);
    return kv_slice_of(text, (size_t)size);
}

/* Add a row to the answer, with room for its text. Return NULL if the answer is full. */
static struct wire_row *next_row(struct oracle_machine *machine, struct wire_answer *ret,
                                 char **ret_text)
{
    if (ret->row_count == machine->command.limit) {
        ret->more = true;
        return NULL;
    }
    *ret_text = machine->leases.texts[ret->row_count];
    struct wire_row *row = &ret->rows[ret->row_count++];
    *row = (struct wire_row){.present = true};
    return row;
}

/* The key borrows from the oracle's state, which does not change before the answer is encoded. */
static void read_key(struct oracle_machine *machine, const struct oracle_lease *lease, kv_slice key,
                     int64_t *skipped, struct wire_answer *ret)
{
    char *text;
    if (!wire_command_shows(&machine->command, key) || (*skipped)++ < machine->command.number) {
        return;
    }
    struct wire_row *row = next_row(machine, ret, &text);
    if (row != NULL) {
        row->key = key;
        row->value = lease_text(&machine->leases, lease, text + KEY_TEXT_BYTES);
    }
}

static void read_lock(struct oracle_machine *machine, const struct oracle_lease *lease,
                      int64_t *skipped, struct wire_answer *ret)
{
    const struct wire_command *lock = oracle_lease_asked(machine, lease);
    for (uint32_t i = 0; i < lock->key_count && !ret->more; i++) {
        read_key(machine, lease, lock->keys[i], skipped, ret);
    }
}

/* The `number` of a SESSIONS, unless it is 0, is the only user whose rows are shown. */
static bool shows_client(const struct oracle_machine *machine, kv_session_id client)
{
    return machine->command.number == 0 || machine->command.number == wire_user_of_session(client);
}

static void read_session(struct oracle_machine *machine, const struct oracle_lease *lease,
                         struct wire_answer *ret)
{
    char *text;
    struct wire_row *row =
        lease->held && lease->ended.bits == 0 && shows_client(machine, lease->session)
            ? next_row(machine, ret, &text)
            : NULL;
    if (row != NULL) {
        row->key = token_text(lease->key, text);
        row->value = lease_text(&machine->leases, lease, text + KEY_TEXT_BYTES);
    }
}

static void read_clients(struct oracle_machine *machine, struct wire_answer *ret)
{
    const struct oracle_session *session = machine->sessions.by_id;
    for (; session != NULL && !ret->more; session = session->by_id.next) {
        const kv_session_id client = {.registered.clock = {session->id.clock}};
        char *text;
        struct wire_row *row = shows_client(machine, client) ? next_row(machine, ret, &text) : NULL;
        if (row != NULL) {
            row->key = token_text(session->id, text);
        }
    }
}

/* A waiter is shown as a lease that waits, with its ticket as the token. */
static struct oracle_lease lease_of(const struct oracle_waiter *waiter)
{
    return (struct oracle_lease){.key = {waiter->ticket.clock.value, waiter->ticket.group.value},
                                 .session = waiter->id.session,
                                 .since = waiter->since,
                                 .locks = true,
                                 .shared = (waiter->claims[0].kind & ORACLE_CLAIM_WRITES) == 0,
                                 .asked = waiter->asked};
}

static void read_waiter(struct oracle_machine *machine, const struct oracle_waiter *waiter,
                        int64_t *skipped, struct wire_answer *ret)
{
    if (waiter->locks && machine->command.number >= 0) {
        const struct oracle_lease shown = lease_of(waiter);
        read_lock(machine, &shown, skipped, ret);
    }
}

static bool is_shown_as_waiter(const struct oracle_machine *machine,
                               const struct oracle_lease *lease)
{
    const kv_message_id id = {.session = lease->session, .sequence = lease->sequence};
    return !lease->held && oracle_wait_queue_find(&machine->wait_queue, id) != NULL;
}

static void read_lease(struct oracle_machine *machine, const struct oracle_lease *lease,
                       int64_t *skipped, struct wire_answer *ret)
{
    const bool wants_locks = machine->command.op == WIRE_OP_LOCKS;
    const uint64_t only = machine->command.number < 0 ? (uint64_t)-machine->command.number : 0;
    if ((only != 0 && lease->key.clock != only) || lease->locks != wants_locks) {
        return;
    }
    if (!wants_locks) {
        read_session(machine, lease, ret);
    } else if (!is_shown_as_waiter(machine, lease)) {
        read_lock(machine, lease, skipped, ret);
    }
}

static void read_all(struct oracle_machine *machine, struct wire_answer *ret)
{
    int64_t skipped = 0;
    for (const struct oracle_lease *lease = machine->leases.by_token; lease != NULL && !ret->more;
         lease = lease->hh.next) {
        read_lease(machine, lease, &skipped, ret);
    }
    if (machine->command.op != WIRE_OP_LOCKS) {
        read_clients(machine, ret);
        return;
    }
    for (const struct oracle_waiter *waiter = TAILQ_FIRST(&machine->wait_queue.all);
         waiter != NULL && !ret->more; waiter = TAILQ_NEXT(waiter, by_ticket)) {
        read_waiter(machine, waiter, &skipped, ret);
    }
}

/* Read only the leases and waiters under the command's prefixes. Return false if there are so many
 * that read_all, which stops at the end of the page, is the better way. */
static bool read_prefixes(struct oracle_machine *machine, struct wire_answer *ret)
{
    const struct wire_command *command = &machine->command;
    struct kv_buffer found = {0};
    const bool is_whole = oracle_keys_find_lockers(&machine->wait_queue, command->values,
                                                   command->value_count, &found);
    const struct oracle_locker *lockers = (const void *)found.data;
    int64_t skipped = 0;
    for (size_t i = 0; is_whole && i < found.size / sizeof *lockers && !ret->more; i++) {
        if (lockers[i].lease != NULL) {
            read_lease(machine, lockers[i].lease, &skipped, ret);
        } else {
            read_waiter(machine, lockers[i].waiter, &skipped, ret);
        }
    }
    kv_buffer_close(&found);
    return is_whole;
}

/* This is enough to say what keeps a command from the key, however many others are locked. */
static void read_obstacles(struct oracle_machine *machine, const struct oracle_key *key,
                           int64_t *skipped, struct wire_answer *ret)
{
    const struct oracle_hold *hold = LIST_FIRST(&key->holds);
    while (hold != NULL && !hold->lease->held && LIST_NEXT(hold, link) != NULL) {
        hold = LIST_NEXT(hold, link);
    }
    if (hold != NULL && !is_shown_as_waiter(machine, hold->lease)) {
        read_key(machine, hold->lease, key->name, skipped, ret);
    }
    for (unsigned kind = ORACLE_CLAIM_LOCKS; kind < ORACLE_CLAIMS; kind++) {
        const struct oracle_claim *claim = TAILQ_FIRST(&key->claims[kind]);
        for (unsigned i = 0; i < WAITERS_SHOWN && claim != NULL; i++) {
            const struct oracle_lease shown = lease_of(claim->waiter);
            read_key(machine, &shown, key->name, skipped, ret);
            claim = TAILQ_NEXT(claim, link);
        }
    }
}

static void read_keys(struct oracle_machine *machine, struct wire_answer *ret)
{
    int64_t skipped = 0;
    for (uint32_t i = 0; i < machine->command.key_count && !ret->more; i++) {
        const struct oracle_key *key =
            oracle_keys_find(&machine->wait_queue, machine->command.keys[i]);
        if (key != NULL) {
            read_obstacles(machine, key, &skipped, ret);
        }
    }
}

void oracle_lease_read(struct oracle_machine *machine, struct wire_answer *ret)
{
    struct oracle_leases *leases = &machine->leases;
    if (leases->texts == NULL) {
        leases->texts = kv_alloc_zero(KV_SCAN_ROWS_MAX, sizeof(*leases->texts));
    }
    const bool has_prefixes =
        machine->command.op == WIRE_OP_LOCKS && machine->command.value_count > 0;
    if (machine->command.key_count > 0) {
        read_keys(machine, ret);
    } else if (!has_prefixes || !read_prefixes(machine, ret)) {
        read_all(machine, ret);
    }
}
