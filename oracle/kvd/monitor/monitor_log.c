/* SPDX-License-Identifier: Apache-2.0 */
/* monitor_log: see the header. A value is quoted as in JSON in all formats. */
#include "oracle/kvd/monitor/monitor_log.h"

#include <limits.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/survey/survey.h"
#include "multicast/base/clock.h"
#include "multicast/file/file_facts.h"

enum format { FORMAT_TEXT, FORMAT_LOGFMT, FORMAT_JSON };

#define DUMP_FLAGS (JSON_COMPACT | JSON_ENCODE_ANY | JSON_REAL_PRECISION(10))

/* The node's log lines about one of its replicas begin with this text. */
#define GROUP_PREFIX "group "

/* A reader gets this long to make room. Once a line has been dropped, no further one waits. */
#define READER_WAIT_MS 20

static const char *const formats[] = {"text", "logfmt", "json", NULL};
static const char *const levels[] = {"error", "warn", "info", "debug", NULL};

static struct {
    uint32_t format, node;
    _Atomic uint32_t level; /* an admin may change it while another thread logs */
    _Atomic uint64_t dropped,
        untold;          /* These count lines; the log has yet to tell of the latter. */
    _Atomic bool is_cut; /* Only the beginning of the last line has been written. */
} logger = {.level = NODE_INFO};

static bool choose(const char *const *words, const char *word, uint32_t *ret)
{
    for (uint32_t i = 0; words[i] != NULL; i++) {
        if (strcmp(words[i], word) == 0) {
            *ret = i;
            return true;
        }
    }
    return false;
}

bool monitor_log_set_format(const char *word)
{
    return choose(formats, word, &logger.format);
}

bool monitor_log_set_level(const char *word)
{
    uint32_t level = logger.level;
    const bool is_known = choose(levels, word, &level);
    logger.level = level;
    return is_known;
}

void monitor_log_set_node(uint32_t node)
{
    logger.node = node;
}

const char *monitor_log_level(void)
{
    return levels[logger.level];
}

bool monitor_log_shows(enum node_severity severity)
{
    return severity <= logger.level;
}

static int append_cb(const char *text, size_t size, void *line)
{
    kv_buffer_append(line, text, size);
    return 0;
}

static void append(struct kv_buffer *line, const char *text)
{
    kv_buffer_append(line, text, strlen(text));
}

static void append_pairs(struct kv_buffer *line, json_t *fields)
{
    for (void *at = json_object_iter(fields); at != NULL; at = json_object_iter_next(fields, at)) {
        const char *text = json_string_value(json_object_iter_value(at));
        append(line, line->size > 0 ? " " : "");
        append(line, json_object_iter_key(at));
        append(line, "=");
        if (text != NULL && text[0] != '\0' && strpbrk(text, " =\"\\") == NULL) {
            append(line, text);
        } else {
            json_dump_callback(json_object_iter_value(at), append_cb, line, DUMP_FLAGS);
        }
    }
}

static json_t *event_of(const char *time, enum node_severity severity, const char *message)
{
    json_t *event =
        json_pack("{ss ss si}", "time", time, "level", levels[severity], "node", logger.node);
    if (strncmp(message, GROUP_PREFIX, strlen(GROUP_PREFIX)) == 0) {
        char *end = NULL;
        const long group = strtol(message + strlen(GROUP_PREFIX), &end, 10);
        if (strncmp(end, ": ", 2) == 0) {
            json_object_set_new(event, "group", json_integer(group));
            message = end + 2;
        }
    }
    json_object_set_new(event, "msg", survey_text(message, strlen(message)));
    return event;
}

static bool write_line(kv_slice line, int wait_ms)
{
    for (size_t at = 0; at < line.size; at += PIPE_BUF - 1) {
        if (!file_stderr_has_room(wait_ms)) {
            logger.is_cut = logger.is_cut || at > 0;
            return false;
        }
        const bool was_cut = atomic_exchange(&logger.is_cut, false);
        const size_t size = line.size - at < PIPE_BUF ? line.size - at : PIPE_BUF - 1;
        fprintf(stderr, "%s%.*s", was_cut ? "\n" : "", (int)size, (const char *)line.data + at);
    }
    return true;
}

/* Free `fields`, and return whether the line was written. */
static bool write_event(enum node_severity severity, const char *message, json_t *fields,
                        int wait_ms)
{
    const uint64_t now_ms = kv_unix_us() / 1000;
    struct kv_buffer line = {0};
    struct tm calendar;
    char time[sizeof "2000-01-01T00:00:00.000Z"];
    const size_t size = strftime(time, sizeof time, "%FT%T",
                                 gmtime_r(&(time_t){(time_t)(now_ms / 1000)}, &calendar));
    snprintf(time + size, sizeof time - size, ".%03uZ", (unsigned)(now_ms % 1000));
    json_t *event = event_of(time, severity, message);
    json_object_update(event, fields);
    switch ((enum format)logger.format) {
    case FORMAT_TEXT:
        append(&line, time);
        append(&line, " kvd: ");
        append(&line, message);
        append_pairs(&line, fields);
        break;
    case FORMAT_LOGFMT:
        append_pairs(&line, event);
        break;
    case FORMAT_JSON:
        json_dump_callback(event, append_cb, &line, DUMP_FLAGS);
        break;
    }
    kv_buffer_append(&line, "", 1);
    kv_text_tame((char *)line.data); /* the line may quote a peer */
    line.size = strlen((const char *)line.data);
    append(&line, "\n");
    const bool is_written = write_line(kv_buffer_slice(&line), wait_ms);
    kv_buffer_close(&line);
    json_decref(event);
    json_decref(fields);
    return is_written;
}

void monitor_log(enum node_severity severity, const char *message, json_t *fields)
{
    if (!monitor_log_shows(severity)) {
        json_decref(fields);
        return;
    }
    const uint64_t untold = atomic_exchange(&logger.untold, 0);
    if (untold > 0 && !write_event(NODE_WARN, "log lines were dropped, because stderr was not read",
                                   json_pack("{sI}", "lines", (json_int_t)untold), 0)) {
        logger.untold += untold;
    }
    if (!write_event(severity, message, fields, untold > 0 ? 0 : READER_WAIT_MS)) {
        logger.dropped++;
        logger.untold++;
    }
}

uint64_t monitor_log_dropped(void)
{
    return logger.dropped;
}
