/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_leases_read: answers LOCKS and SESSIONS. The rows of LOCKS are those of the leases in the
 * order in which they began, and then those of the waiters by ticket. */
#include <stdio.h>

#include "oracle/core/oracle_internal.h"

/* A row's text begins with room for its key, if that is a token. */
#define KEY_TEXT_BYTES 24

/* A lock's text has the state, the mode, the token, the client, the age and the milliseconds that
 * are left: "held write 1234.1 5678 12 9988". A session's text has only the last three. */
static kv_slice lease_text(const struct oracle_leases *leases, const struct oracle_lease *lease,
                           const struct wire_command *asked, char *text)
{
    const size_t room = ORACLE_LEASE_TEXT_BYTES - KEY_TEXT_BYTES;
    size_t size = 0;
    if (asked->op == WIRE_OP_LOCK) {
        size = (size_t)snprintf(text, room, "%s %s %llu.%u ", lease->held ? "held" : "waits",
                                asked->shared ? "read" : "write",
                                (unsigned long long)lease->key.clock, (unsigned)lease->key.group);
    }
    size += (size_t)snprintf(text + size, room - size, "%llu %llu %llu",
                             (unsigned long long)lease->session.registered.clock.value,
                             (unsigned long long)(leases->now - lease->since) / 1000,
                             (unsigned long long)(lease->held ? lease->left / 1000 : 0));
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

/* Keys borrow from the lease, which does not change before the answer is encoded. */
static void read_lock(struct oracle_machine *machine, const struct oracle_lease *lease,
                      const struct wire_command *lock, int64_t *skipped, struct wire_answer *ret)
{
    char *text;
    for (uint32_t i = 0; i < lock->key_count; i++) {
        if (!wire_command_shows(&machine->command, lock->keys[i]) ||
            (*skipped)++ < machine->command.number) {
            continue;
        }
        struct wire_row *row = next_row(machine, ret, &text);
        if (row == NULL) {
            return;
        }
        row->key = lock->keys[i];
        row->value = lease_text(&machine->leases, lease, lock, text + KEY_TEXT_BYTES);
    }
}

/* The `number` of a SESSIONS, unless it is 0, is the only user whose rows are shown. */
static bool shows_client(const struct oracle_machine *machine, kv_session_id client)
{
    return machine->command.number == 0 || machine->command.number == wire_user_of_session(client);
}

static void read_session(struct oracle_machine *machine, const struct oracle_lease *lease,
                         const struct wire_command *begin, struct wire_answer *ret)
{
    char *text;
    struct wire_row *row =
        lease->held && lease->ended.bits == 0 && shows_client(machine, lease->session)
            ? next_row(machine, ret, &text)
            : NULL;
    if (row != NULL) {
        row->key = token_text(lease->key, text);
        row->value = lease_text(&machine->leases, lease, begin, text + KEY_TEXT_BYTES);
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
static void read_waiter(struct oracle_machine *machine, const struct oracle_waiter *waiter,
                        int64_t *skipped, struct wire_answer *ret)
{
    const struct oracle_lease shown = {
        .key = {waiter->ticket.clock.value, waiter->ticket.group.value},
        .session = waiter->id.session,
        .since = waiter->since,
        .asked = waiter->asked};
    if (waiter->locks && machine->command.number >= 0) {
        read_lock(machine, &shown, oracle_lease_asked(machine, &shown), skipped, ret);
    }
}

static bool is_shown_as_waiter(const struct oracle_machine *machine,
                               const struct oracle_lease *lease)
{
    const kv_message_id id = {.session = lease->session, .sequence = lease->sequence};
    return !lease->held && oracle_line_find(&machine->line, id) != NULL;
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
        read_session(machine, lease, oracle_lease_asked(machine, lease), ret);
    } else if (!is_shown_as_waiter(machine, lease)) {
        read_lock(machine, lease, oracle_lease_asked(machine, lease), skipped, ret);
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
    for (const struct oracle_waiter *waiter = TAILQ_FIRST(&machine->line.all);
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
    const bool is_whole =
        oracle_keys_find_lockers(&machine->line, command->values, command->value_count, &found);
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

void oracle_lease_read(struct oracle_machine *machine, struct wire_answer *ret)
{
    struct oracle_leases *leases = &machine->leases;
    if (leases->texts == NULL) {
        leases->texts = kv_alloc_zero(KV_SCAN_ROWS_MAX, sizeof(*leases->texts));
    }
    const bool has_prefixes =
        machine->command.op == WIRE_OP_LOCKS && machine->command.value_count > 0;
    if (!has_prefixes || !read_prefixes(machine, ret)) {
        read_all(machine, ret);
    }
}
