/* SPDX-License-Identifier: Apache-2.0 */
/* check_wgl: see the header. */
#include "tests/sim/check_wgl.h"

#include <ctype.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "multicast/base/assert.h"
#include "tests/sim/search.h"

struct key_history {
    struct model *model;
    const struct wgl_operation *operations;
    uint32_t count;
    uint32_t unread; /* the value that stands for all that nobody has read; absent: none yet */
};

static bool begins_with(const struct model *model, uint32_t value, kv_slice prefix)
{
    if (value == MODEL_ABSENT) {
        return false;
    }
    const kv_slice text = model_string(&model->values, value);
    return text.size >= prefix.size && memcmp(text.data, prefix.data, prefix.size) == 0;
}

/* Whether a result can depend on this value, also after increments or appends. */
static bool may_be_read(const struct key_history *history, uint32_t value)
{
    const kv_slice text = model_string(&history->model->values, value);
    if (text.size == 0 || text.data[0] == '-' || isdigit(text.data[0])) {
        return true;
    }
    for (uint32_t i = 0; i < history->count; i++) {
        const struct wgl_operation *operation = &history->operations[i];
        if (begins_with(history->model, operation->result.value, text) ||
            (operation->step.op == WIRE_OP_CAS &&
             begins_with(history->model, operation->step.values[0], text))) {
            return true;
        }
    }
    return false;
}

static uint32_t merge_unread(struct key_history *history, uint32_t value)
{
    if (value == MODEL_ABSENT || may_be_read(history, value)) {
        return value;
    }
    if (history->unread == MODEL_ABSENT) {
        history->unread = value;
    }
    return history->unread;
}

static bool apply(void *context, uint32_t number, struct search_state *state)
{
    struct key_history *history = context;
    const struct wgl_operation *operation = &history->operations[number];
    struct model_result result;
    const uint32_t value = model_apply(history->model, &operation->step, state->values[0], &result);
    if (operation->answered != SEARCH_IN_DOUBT &&
        !model_result_equal(&result, &operation->result)) {
        return false;
    }
    if (value != state->values[0]) {
        state->values[0] = merge_unread(history, value);
    }
    return true;
}

static uint64_t effect_of(struct key_history *history, const struct model_step *step)
{
    const uint32_t first =
        step->op == WIRE_OP_APPEND ? step->values[0] : merge_unread(history, step->values[0]);
    const int64_t facts[] = {step->op, first, step->values[1], step->number};
    return XXH3_64bits(facts, sizeof facts);
}

enum wgl_verdict wgl_check(struct model *model, const struct wgl_operation *operations,
                           uint32_t count, uint32_t states_max)
{
    static const enum wgl_verdict verdicts[] = {[SEARCH_FOUND] = WGL_LINEARIZABLE,
                                                [SEARCH_IMPOSSIBLE] = WGL_VIOLATION,
                                                [SEARCH_GAVE_UP] = WGL_GAVE_UP};
    struct key_history history = {model, operations, count, MODEL_ABSENT};
    struct search_operation *searched = kv_alloc_zero(count + 1, sizeof *searched);
    for (uint32_t i = 0; i < count; i++) {
        const struct wgl_operation *operation = &operations[i];
        const bool in_doubt = operation->answered == SEARCH_IN_DOUBT;
        searched[i] = (struct search_operation){
            .began = operation->asked,
            .ended = operation->answered,
            .number = i,
            .only_reads = wire_op_is_read_only(operation->step.op),
            .effect = in_doubt ? effect_of(&history, &operation->step) : 0};
    }
    const struct search_result result = search_order(
        (struct search_model){.apply = apply, .context = &history}, searched, count, states_max);
    kv_free(searched);
    return verdicts[result.verdict];
}
