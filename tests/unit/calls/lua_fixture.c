/* SPDX-License-Identifier: Apache-2.0 */
/* lua_fixture: see the header. */
#include "tests/unit/calls/lua_fixture.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define ROWS_MAX 2048
#define WAIT_MS  120000

struct fixture fixture;

static struct {
    struct row {
        char *key, *value;
    } rows[ROWS_MAX]; /* ascending */
    size_t count;
    int bell_fd;
    char directory[sizeof "/tmp/kv-lua-XXXXXX"];
    struct calls_batch *done;
    struct kv_buffer text;
    uint64_t clock;
} own;

/* ---- Rows ---- */

static struct row *first_from(kv_slice key)
{
    struct row *row = own.rows;
    while (row < own.rows + own.count && kv_slice_compare(kv_slice_of_text(row->key), key) < 0) {
        row++;
    }
    return row;
}

static bool is_row_of(const struct row *row, kv_slice key)
{
    return row < own.rows + own.count && kv_slice_equal(kv_slice_of_text(row->key), key);
}

static char *text_of(kv_slice bytes)
{
    return strndup(bytes.size == 0 ? "" : (const char *)bytes.data, bytes.size);
}

static void apply(struct calls_change change)
{
    struct row *row = first_from(change.key);
    if (!is_row_of(row, change.key)) {
        assert_true(own.count < ROWS_MAX);
        memmove(row + 1, row, (size_t)(own.rows + own.count - row) * sizeof *row);
        own.count++;
        *row = (struct row){text_of(change.key), NULL};
    }
    free(row->value);
    row->value = change.present ? text_of(change.value) : NULL;
}

void fixture_put(const char *key, const char *value)
{
    apply((struct calls_change){kv_slice_of_text(key), kv_slice_of_text(value), true,
                                /* end_ms */ 0});
}

const char *fixture_get(const char *key)
{
    const struct row *row = first_from(kv_slice_of_text(key));
    return is_row_of(row, kv_slice_of_text(key)) ? row->value : NULL;
}

static bool read_row(const struct calls_batch *batch, kv_slice key, kv_slice *ret)
{
    const struct row *row = first_from(key);
    (void)batch;
    if (!is_row_of(row, key) || row->value == NULL) {
        return false;
    }
    *ret = kv_slice_of_text(row->value);
    return true;
}

static bool list_rows(const struct calls_batch *batch, const struct calls_page *page,
                      struct kv_buffer *ret)
{
    uint32_t count = 0;
    (void)batch;
    for (size_t i = 0; i < own.count && count < page->rows; i++) {
        const struct row *row = &own.rows[page->backward ? own.count - 1 - i : i];
        const kv_slice key = kv_slice_of_text(row->key);
        if (row->value != NULL && wire_range_has(page->range, key)) {
            calls_outcome_add_row(ret, (struct calls_change){key, kv_slice_of_text(row->value),
                                                             true, /* end_ms */ 0});
            count++;
        }
    }
    return count == page->rows;
}

/* ---- The host ---- */

static void report(const char *line, void *context)
{
    (void)context;
    fprintf(stderr, "%s\n", line);
}

/* The settings would end the process, or fail a call, if they applied to Lua. */
int fixture_open(void **state)
{
    (void)state;
    strcpy(own.directory, "/tmp/kv-lua-XXXXXX");
    assert_non_null(mkdtemp(own.directory));
    own.bell_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    fixture.host = calls_host_new(&(struct calls_host_settings){
        .data_directory = own.directory, .seconds = 1, .checks = true, .report = report});
    calls_queue_open(&fixture.queue, fixture.host);
    return 0;
}

int fixture_close(void **state)
{
    (void)state;
    calls_queue_close(&fixture.queue);
    calls_host_destroy(&fixture.host);
    wire_programs_close(&fixture.table);
    for (size_t i = 0; i < own.count; i++) {
        free(own.rows[i].key);
        free(own.rows[i].value);
    }
    if (own.done != NULL) {
        calls_batch_free(own.done);
    }
    kv_buffer_close(&own.text);
    close(own.bell_fd);
    (void)rmdir(own.directory);
    memset(&own, 0, sizeof own);
    return fixture_processes(&(pid_t){0}) == 0 ? 0 : -1;
}

void fixture_load(const char *source)
{
    const struct wire_program program = {kv_slice_of_text("p"), kv_slice_of_text(source)};
    assert_int_equal(wire_programs_change(&fixture.table, program), STATUS_OK);
    calls_host_set_programs(fixture.host, &fixture.table);
}

struct calls_check fixture_check(const char *source)
{
    const struct wire_program program = {kv_slice_of_text("p"), kv_slice_of_text(source)};
    struct calls_check check;
    assert_soon((check = calls_host_check(fixture.host, program)).phase != CALLS_CHECK_RUNNING);
    return check;
}

/* ---- Batches ---- */

struct calls_batch *fixture_batch(const char *procedure, const char *argument, uint32_t count)
{
    struct calls_batch *batch = kv_alloc_zero(1, sizeof *batch);
    batch->tag = kv_slice_of_text("{t}");
    batch->is_lua = true;
    batch->plan = (struct wire_plan){.mode = TURNS_ORDER,
                                     .width = 1,
                                     .count = count,
                                     .programs = wire_plan_programs_of(&fixture.table)};
    batch->read = read_row;
    batch->list = list_rows;
    batch->timestamp.clock.value = UINT64_C(1700000000123456);
    for (uint32_t i = 0; i < count; i++) {
        batch->calls[i].timestamp.clock.value = ++own.clock;
        batch->calls[i].asked.procedure = kv_slice_of_text(procedure);
        batch->calls[i].asked.argument = kv_slice_of_text(argument);
    }
    return batch;
}

void fixture_start(struct calls_batch *batch)
{
    calls_queue_add(&fixture.queue, batch, own.bell_fd);
}

static const char *word_of(enum wire_verdict verdict)
{
    static const char *const words[UINT8_MAX] = {
        [WIRE_VERDICT_OK] = "OK",         [WIRE_VERDICT_DECLINED] = "DECLINED",
        [WIRE_VERDICT_FAILED] = "FAILED", [WIRE_VERDICT_TOO_LARGE] = "TOO_LARGE",
        [WIRE_VERDICT_LOCKED] = "LOCKED", [WIRE_VERDICT_UNSUPPORTED] = "UNSUPPORTED",
        [CALLS_PARKED] = "PARKED",        [CALLS_PUT_OFF] = "PUT_OFF"};
    assert_non_null(words[verdict]);
    return words[verdict];
}

const char *fixture_finish(void)
{
    struct calls_change row;
    if (own.done != NULL) {
        calls_batch_free(own.done);
    }
    while ((own.done = calls_queue_take(&fixture.queue)) == NULL) {
        assert_int_equal(poll(&(struct pollfd){own.bell_fd, POLLIN, 0}, 1, WAIT_MS), 1);
        (void)eventfd_read(own.bell_fd, &(eventfd_t){0});
    }
    assert_in_range(own.done->outcome.size, 1, KV_VALUE_BYTES_MAX);
    assert_true(calls_outcome_open(kv_buffer_slice(&own.done->outcome), (kv_slice){0},
                                   own.done->plan.count, &fixture.outcome));
    calls_queue_enter(&fixture.queue);
    for (fixture.changed_rows = 0; calls_outcome_next_row(&fixture.outcome.rows, &row);) {
        apply(row);
        fixture.changed_rows++;
    }
    calls_queue_leave(&fixture.queue);
    const struct calls_end *end = &fixture.outcome.ends[0];
    kv_buffer_clear(&own.text);
    kv_buffer_append(&own.text, word_of(end->verdict), strlen(word_of(end->verdict)));
    kv_buffer_append(&own.text, " ", end->text.size > 0);
    kv_buffer_append(&own.text, end->text.data, end->text.size);
    kv_buffer_append(&own.text, "", 1);
    return (const char *)own.text.data;
}

uint32_t fixture_count_run(void)
{
    uint32_t count = 0;
    while (count < own.done->plan.count && fixture.outcome.ends[count].verdict != CALLS_PUT_OFF) {
        count++;
    }
    return count;
}

const char *fixture_call(const char *procedure, const char *argument)
{
    fixture_start(fixture_batch(procedure, argument, 1));
    return fixture_finish();
}

const char *fixture_run(const char *body, const char *argument)
{
    char *source = NULL;
    assert_true(asprintf(&source, "function f(a) %s end", body) > 0);
    fixture_load(source);
    free(source);
    return fixture_call("p.f", argument);
}

/* ---- Observations ---- */

__attribute__((format(printf, 2, 3))) static void add_note(struct kv_buffer *notes,
                                                           const char *format, ...)
{
    char line[1024];
    va_list values;
    va_start(values, format);
    vsnprintf(line, sizeof line, format, values);
    va_end(values);
    kv_buffer_append(notes, line, strlen(line));
    kv_buffer_append(notes, "\n", 1);
}

const char *fixture_notes(void)
{
    kv_buffer_clear(&own.text);
    calls_host_notes(fixture.host, add_note, &own.text);
    kv_buffer_append(&own.text, "", 1);
    return (const char *)own.text.data;
}

/* `phases` has the letters of the states that count, as /proc shows them. */
static uint32_t count_processes(const char *phases, pid_t *ret)
{
    char ending[sizeof "(kvd-lua) S 4294967295 "];
    uint32_t count = 0;
    glob_t paths;
    assert_int_equal(glob("/proc/[0-9]*/stat", GLOB_NOSORT, NULL, &paths), 0);
    for (size_t i = 0; i < paths.gl_pathc; i++) {
        char line[256] = "";
        FILE *file = fopen(paths.gl_pathv[i], "re");
        if (file != NULL) {
            (void)!fgets(line, sizeof line, file);
            (void)fclose(file);
        }
        const char *name = strstr(line, "(kvd-lua) ");
        const char *phase = name == NULL ? "Z" : name + strlen("(kvd-lua) ");
        snprintf(ending, sizeof ending, "(kvd-lua) %c %d ", *phase, getpid());
        if (strchr(phases, *phase) != NULL && strstr(line, ending) != NULL) {
            *ret = (pid_t)strtol(line, NULL, 10);
            count++;
        }
    }
    globfree(&paths);
    return count;
}

uint32_t fixture_processes(pid_t *ret)
{
    return count_processes("RSDT", ret);
}

uint32_t fixture_stopped_processes(void)
{
    return count_processes("T", &(pid_t){0});
}
