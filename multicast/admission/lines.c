/* SPDX-License-Identifier: Apache-2.0 */
/* lines: see the header. */
#include "multicast/admission/lines.h"

#include <sys/param.h>

#include "multicast/admission/admission_internal.h"

/* A line is judged after this time, if it has served anything. */
#define PERIOD_US 500000

/* A line grows if its arrivals exceed what it serves by this part. */
#define GROWTH_PART 8

/* Callers who have closed their connections show an overload for this long. */
#define LOST_US 2000000

/* One of this many turns may go to another connection. More would take the turns of the newest
 * callers, and give them to those who have left. */
#define FAVOURED_PART 4

/* The search for another connection's write passes at most this many, and pauses for this time. */
#define SEARCHED_MAX    4096
#define SEARCH_PAUSE_US 5000

static struct admit_request *oldest_of(const struct admit *admit, const struct admit_line *line)
{
    return admit_queue_first_held(admit->queue, line->group.value, line->wait);
}

static bool is_overloaded(const struct admit_line *line, kv_instant now)
{
    return !kv_instant_reached(line->overloaded_until, now);
}

static uint64_t connection_of(const struct admit_request *queued)
{
    const struct net_route *route = &queued->arrival.route;
    return XXH3_64bits_withSeed(route->bytes, route->size, route->user);
}

static bool is_line_of(const struct admit_line *line, struct admit_wait wait)
{
    return line->wait.reason == wait.reason && line->wait.key == wait.key;
}

static struct admit_line *line_for(struct admit_lines *lines, kv_group_id group,
                                   struct admit_wait wait, kv_instant now)
{
    for (uint32_t i = 0; i < lines->count; i++) {
        if (is_line_of(&lines->lines[i], wait) && kv_group_equal(lines->lines[i].group, group)) {
            return &lines->lines[i];
        }
    }
    if (lines->count == ADMIT_LINES_MAX) {
        return NULL;
    }
    lines->lines[lines->count] = (struct admit_line){.group = group, .wait = wait, .began = now};
    return &lines->lines[lines->count++];
}

/* [A12] A client sends a refused write again until its deadline. Such a write must not count as the
 * newest, because its caller is the likeliest to have gone. */
static void place_arrival(struct admit_lines *lines, struct admit_request *queued)
{
    const kv_message_id id = queued->arrival.request.id;
    kv_message_id *latest = &lines->latest[connection_of(queued) % ADMIT_LINES_CONNECTIONS];
    if (kv_timestamp_compare(latest->session.registered, id.session.registered) == 0 &&
        id.sequence <= latest->sequence) {
        admit_queue_put_first(queued);
    } else {
        *latest = id;
    }
}

/* A write never moves to a line for threads. Both lines would lose their order at each change. */
void admit_lines_hold(struct admit *admit, struct admit_request *queued, struct admit_wait wait,
                      kv_instant now)
{
    const uint32_t of_lines = admit_bit_of(ADMIT_PROCEDURE) | admit_bit_of(ADMIT_THREAD);
    struct admit_line *offered = admit->lines.offered;
    KV_ASSERT((admit_bit_of(wait.reason) & of_lines) != 0 && admit_is_write(queued));
    if (offered != NULL && (is_line_of(offered, wait) || wait.reason == ADMIT_THREAD)) {
        offered->is_full = true;
        return;
    }
    struct admit_line *line = line_for(&admit->lines, queued->arrival.group, wait, now);
    const bool is_new = (queued->reasons & of_lines) == 0;
    admit_queue_hold(admit->queue, queued, wait);
    if (line == NULL) {
        /* [AL1] A write in a line is offered or expires. */
        admit_queue_postpone(admit->queue, queued, now);
    } else if (is_new || offered != NULL) {
        line->arrivals++;
    }
    if (is_new) {
        place_arrival(&admit->lines, queued);
    }
}

/* [CW6] A pipeline that is merely deep does not grow, because each answer brings one new request.
 * The overload lasts until all writes that are here now have left. Otherwise the line would go back
 * to those whose callers have given up, and the callers' retries would fill it again. */
static void judge(struct admit_line *line, const struct admit_request *oldest, kv_instant now)
{
    KV_ASSERT(admit_held_for(oldest) == line->wait.reason);
    const uint64_t period_us = now.us - line->began.us;
    if (period_us < PERIOD_US || line->served == 0) {
        return;
    }
    const struct admit_request *newest = admit_queue_previous(oldest);
    const uint64_t count =
        admit_queue_backlog_bytes(newest) / (sizeof *newest + newest->arrival.request.body.size);
    const kv_instant drained = kv_instant_add(now, count * period_us / line->served);
    const bool grows = line->arrivals > line->served + line->served / GROWTH_PART;
    if (grows && line->grew && drained.us > newest->arrival.expires.us) {
        line->overloaded_until.us = MAX(line->overloaded_until.us, newest->arrival.expires.us);
    }
    if (grows && line->grew && line->has_lost) {
        line->overloaded_until.us = MAX(line->overloaded_until.us, now.us + LOST_US);
    }
    line->grew = grows;
    line->began = now;
    line->arrivals = line->served = 0;
    line->has_lost = false;
}

static bool is_recent(const struct admit_line *line, uint64_t connection)
{
    bool found = false;
    for (uint32_t i = 0; i < ADMIT_LINE_RECENT; i++) {
        found |= line->recent[i] == connection;
    }
    return found;
}

/* [AL2] The oldest write goes first, unless the line is overloaded. */
static struct admit_request *front_of(const struct admit *admit, const struct admit_line *line,
                                      kv_instant now)
{
    struct admit_request *oldest = oldest_of(admit, line);
    return oldest != NULL && is_overloaded(line, now) ? admit_queue_previous(oldest) : oldest;
}

/* [CW7] The search follows a write that was taken, because most offers find no room. */
static void maybe_favour(const struct admit *admit, struct admit_line *line, kv_instant now)
{
    const struct admit_request *front = front_of(admit, line, now);
    const struct admit_request *queued = front;
    line->favoured = (kv_message_id){0};
    if (front == NULL || line->turns % FAVOURED_PART != 0 ||
        !kv_instant_reached(line->search_at, now)) {
        return;
    }
    line->search_at = kv_instant_add(now, SEARCH_PAUSE_US);
    for (uint32_t i = 0; is_recent(line, connection_of(queued)); i++) {
        queued =
            is_overloaded(line, now) ? admit_queue_previous(queued) : TAILQ_NEXT(queued, in_share);
        if (queued == NULL || queued == front || i == SEARCHED_MAX) {
            return;
        }
    }
    line->favoured = queued->arrival.request.id;
}

static struct admit_request *next_of(const struct admit *admit, const struct admit_line *line,
                                     kv_instant now)
{
    struct admit_request *front = front_of(admit, line, now);
    struct admit_request *favoured =
        line->favoured.sequence == 0 || !is_recent(line, connection_of(front))
            ? NULL
            : admit_queue_find_write(admit->queue, line->group, line->favoured);
    return favoured != NULL && favoured->share == front->share ? favoured : front;
}

/* A write whose caller has gone comes first, to be refused. */
struct admit_request *admit_lines_offer(struct admit *admit, bool oldest_is_lost, kv_instant now)
{
    const struct admit_line *line = admit->lines.offered;
    KV_ASSERT(line != NULL && !line->is_full);
    struct admit_request *queued =
        oldest_is_lost ? oldest_of(admit, line) : next_of(admit, line, now);
    admit->lines.offered_connection = connection_of(queued);
    return queued;
}

/* [CW5] Lines may compete for the same room, so the one after the last that was served begins. */
void admit_lines_end_offer(struct admit *admit, bool was_lost, kv_instant now)
{
    struct admit_lines *lines = &admit->lines;
    struct admit_line *line = lines->offered;
    KV_ASSERT(line != NULL);
    lines->offered = NULL;
    line->has_lost |= was_lost;
    if (line->is_full) {
        return;
    }
    lines->idle = 0;
    lines->first = lines->next;
    if (!was_lost) {
        line->served++;
        line->recent[line->turns++ % ADMIT_LINE_RECENT] = lines->offered_connection;
        maybe_favour(admit, line, now);
    }
}

static void end_round(struct admit *admit, kv_instant now)
{
    struct admit_lines *lines = &admit->lines;
    lines->idle = 0;
    lines->next = lines->first;
    for (uint32_t i = lines->count; i > 0; i--) {
        struct admit_line *line = &lines->lines[i - 1];
        const struct admit_request *oldest = oldest_of(admit, line);
        line->is_full = false;
        if (oldest == NULL) {
            *line = lines->lines[--lines->count];
        } else {
            judge(line, oldest, now);
        }
    }
}

const struct admit_request *admit_lines_advance(struct admit *admit, kv_instant now)
{
    struct admit_lines *lines = &admit->lines;
    KV_ASSERT(lines->offered == NULL);
    while (lines->idle < lines->count) {
        const uint32_t i = lines->next % lines->count;
        struct admit_line *line = &lines->lines[i];
        lines->next = i + 1;
        lines->idle++;
        const struct admit_request *oldest = line->is_full ? NULL : oldest_of(admit, line);
        if (oldest != NULL) {
            lines->offered = line;
            return oldest;
        }
    }
    end_round(admit, now);
    return NULL;
}

struct admit_lines_backlog admit_lines_backlog(const struct admit *admit, kv_instant now)
{
    const struct admit_lines *lines = &admit->lines;
    struct admit_lines_backlog backlog = {0};
    for (uint32_t i = 0; i < lines->count; i++) {
        const struct admit_request *oldest = oldest_of(admit, &lines->lines[i]);
        if (oldest != NULL) {
            backlog.bytes += admit_queue_backlog_bytes(oldest);
            backlog.waited_us = MAX(backlog.waited_us, now.us - oldest->arrival.arrived.us);
        }
    }
    return backlog;
}
