/* SPDX-License-Identifier: Apache-2.0 */
/* node_lines: see the header. */
#include "multicast/node/serve/node_lines.h"

#include <sys/param.h>

#include "multicast/node/serve/serve_internal.h"

/* A line is judged after this time, if it has served anything. */
#define PERIOD_US 500000

/* A line grows if its arrivals exceed what it serves by this part. */
#define GROWTH_PART 8

/* Callers who have closed their connections show an overload for this long. */
#define LOST_US 2000000

/* One of so many turns may go to another connection. More would take the turns of the newest
 * callers, and give them to those who have left. */
#define FAVOURED_PART 4

/* The search for another connection's write passes at most so many, and pauses for this time. */
#define SEARCHED_MAX    4096
#define SEARCH_PAUSE_US 5000

static struct node_queued *oldest_of(const struct node *node, const struct node_line *line)
{
    return node_queue_first_aside(node->serve->admission.queue, line->group.value, line->cause);
}

static bool is_overloaded(const struct node *node, const struct node_line *line)
{
    return !kv_instant_reached(line->overloaded_until, node->now);
}

static bool is_lost(const struct node *node, const struct node_queued *queued)
{
    return net_server_has_lost(node->net, &queued->arrival.route);
}

static uint64_t connection_of(const struct node_queued *queued)
{
    const struct net_route *route = &queued->arrival.route;
    return XXH3_64bits_withSeed(route->bytes, route->size, route->user);
}

static struct node_line *line_for(struct node *node, kv_group_id group, uint64_t cause)
{
    struct node_lines *lines = &node->serve->admission.lines;
    for (uint32_t i = 0; i < lines->count; i++) {
        if (lines->lines[i].cause == cause && kv_group_equal(lines->lines[i].group, group)) {
            return &lines->lines[i];
        }
    }
    if (lines->count == NODE_LINES_MAX) {
        return NULL;
    }
    lines->lines[lines->count] =
        (struct node_line){.group = group, .cause = cause, .began = node->now};
    return &lines->lines[lines->count++];
}

/* [A12] A client sends a refused write again until its deadline. Such a write must not count as the
 * newest, because its caller is the likeliest to have gone. */
static void place_arrival(struct node_lines *lines, struct node_queued *queued)
{
    const kv_message_id id = queued->arrival.request.id;
    kv_message_id *latest = &lines->latest[connection_of(queued) % NODE_LINES_CONNECTIONS];
    if (kv_timestamp_compare(latest->session.registered, id.session.registered) == 0 &&
        id.sequence <= latest->sequence) {
        node_queue_put_first(queued);
    } else {
        *latest = id;
    }
}

/* A write never moves to a shared line. Both lines would lose their order at each change. */
void node_lines_hold(struct node *node, struct node_queued *queued, uint64_t cause)
{
    struct node_backlog *admission = &node->serve->admission;
    struct node_line *offered = admission->lines.offered;
    KV_ASSERT(node_cause_is_line(cause));
    if (offered != NULL && (cause == offered->cause || (cause & NODE_LINE_SHARED) != 0)) {
        offered->is_full = true;
        return;
    }
    struct node_line *line = line_for(node, queued->arrival.group, cause);
    const bool was_aside = queued->was_aside;
    node_queue_step_aside(admission->queue, queued, cause);
    queued->was_aside = was_aside; /* this wait is a sign of load */
    if (line == NULL) {
        node_queue_postpone(admission->queue, queued, node->now); /* AL1 */
    } else if (!queued->was_in_line || offered != NULL) {
        line->arrivals++;
    }
    if (!queued->was_in_line) {
        place_arrival(&admission->lines, queued);
    }
    queued->was_in_line = true;
}

/* [CW6] A pipeline that is merely deep does not grow, because each answer brings one new request.
 * The overload lasts until all writes that are here now have left. Otherwise the line would go back
 * to those whose callers have given up, and the callers' retries would fill it again. */
static void judge(const struct node *node, struct node_line *line, const struct node_queued *oldest)
{
    const uint64_t period_us = node->now.us - line->began.us;
    if (period_us < PERIOD_US || line->served == 0) {
        return;
    }
    const struct node_queued *newest = node_queue_previous(oldest);
    const uint64_t count =
        node_queue_backlog_bytes(newest) / (sizeof *newest + newest->arrival.request.body.size);
    const kv_instant drained = kv_instant_add(node->now, count * period_us / line->served);
    const bool grows = line->arrivals > line->served + line->served / GROWTH_PART;
    if (grows && line->grew && drained.us > newest->arrival.expires.us) {
        line->overloaded_until.us = MAX(line->overloaded_until.us, newest->arrival.expires.us);
    }
    if (grows && line->grew && line->has_lost) {
        line->overloaded_until.us = MAX(line->overloaded_until.us, node->now.us + LOST_US);
    }
    line->grew = grows;
    line->began = node->now;
    line->arrivals = line->served = 0;
    line->has_lost = false;
}

static bool is_recent(const struct node_line *line, uint64_t connection)
{
    bool found = false;
    for (uint32_t i = 0; i < NODE_LINE_RECENT; i++) {
        found |= line->recent[i] == connection;
    }
    return found;
}

/* [AL2] */
static struct node_queued *front_of(const struct node *node, const struct node_line *line)
{
    struct node_queued *oldest = oldest_of(node, line);
    return oldest != NULL && is_overloaded(node, line) ? node_queue_previous(oldest) : oldest;
}

/* [CW7] The search follows a write that was taken, because most offers are in vain. */
static void maybe_favour(const struct node *node, struct node_line *line)
{
    const struct node_queued *front = front_of(node, line);
    const struct node_queued *queued = front;
    line->favoured = (kv_message_id){0};
    if (front == NULL || line->turns % FAVOURED_PART != 0 ||
        !kv_instant_reached(line->search_at, node->now)) {
        return;
    }
    line->search_at = kv_instant_add(node->now, SEARCH_PAUSE_US);
    for (uint32_t i = 0; is_recent(line, connection_of(queued)); i++) {
        queued =
            is_overloaded(node, line) ? node_queue_previous(queued) : TAILQ_NEXT(queued, in_share);
        if (queued == NULL || queued == front || i == SEARCHED_MAX) {
            return;
        }
    }
    line->favoured = queued->arrival.request.id;
}

/* A write whose caller has gone comes first, to be refused. */
static struct node_queued *next_of(const struct node *node, const struct node_line *line)
{
    struct node_queued *oldest = oldest_of(node, line);
    if (oldest == NULL || is_lost(node, oldest)) {
        return oldest;
    }
    struct node_queued *front = front_of(node, line);
    struct node_queued *favoured =
        line->favoured.sequence == 0 || !is_recent(line, connection_of(front))
            ? NULL
            : node_queue_find_write(node->serve->admission.queue, line->group, line->favoured);
    return favoured != NULL && favoured->share == oldest->share ? favoured : front;
}

/* Return whether a write has left the line. */
static bool offer_one(struct node *node, struct node_line *line,
                      void (*begin)(struct node *, struct node_queued *))
{
    struct node_queued *queued = line->is_full ? NULL : next_of(node, line);
    if (queued == NULL || node->failure != STATUS_OK) {
        return false;
    }
    const uint64_t connection = connection_of(queued);
    const bool lost = is_lost(node, queued);
    node->serve->admission.lines.offered = line;
    begin(node, queued);
    node->serve->admission.lines.offered = NULL;
    line->has_lost |= lost;
    if (!line->is_full && !lost) {
        line->served++;
        line->recent[line->turns++ % NODE_LINE_RECENT] = connection;
        maybe_favour(node, line);
    }
    return !line->is_full;
}

/* [CW5] Lines may compete for the same room, so the one after the last that was served begins. */
void node_lines_offer(struct node *node, void (*begin)(struct node *, struct node_queued *))
{
    struct node_lines *lines = &node->serve->admission.lines;
    for (uint32_t idle = 0, i = lines->first; idle < lines->count; i++) {
        i %= lines->count;
        idle++;
        if (offer_one(node, &lines->lines[i], begin)) {
            idle = 0;
            lines->first = i + 1;
        }
    }
    for (uint32_t i = lines->count; i > 0; i--) {
        struct node_line *line = &lines->lines[i - 1];
        const struct node_queued *oldest = oldest_of(node, line);
        line->is_full = false;
        if (oldest == NULL) {
            *line = lines->lines[--lines->count];
        } else {
            judge(node, line, oldest);
        }
    }
}

struct node_lines_backlog node_lines_backlog(const struct node *node)
{
    const struct node_lines *lines = &node->serve->admission.lines;
    struct node_lines_backlog backlog = {0};
    for (uint32_t i = 0; i < lines->count; i++) {
        const struct node_queued *oldest = oldest_of(node, &lines->lines[i]);
        if (oldest != NULL) {
            backlog.bytes += node_queue_backlog_bytes(oldest);
            backlog.waited_us = MAX(backlog.waited_us, node->now.us - oldest->arrival.arrived.us);
        }
    }
    return backlog;
}
