/* SPDX-License-Identifier: Apache-2.0 */
/* direct: see the header. */
#include "client/gate/redis/batch/direct.h"

/* A longer time, in seconds or ms, is left to the check for overflow. */
#define DIRECT_TIME_MAX (INT64_C(1) << 40)

static uint32_t each_key(const struct redis_call *call, kv_step_code code, kv_step *ret)
{
    const uint32_t count = redis_key_count(call);
    for (uint32_t i = 0; i < count && ret != NULL; i++) {
        ret[i] = (kv_step){.code = code, .key = gate_bytes(redis_key(call, i))};
    }
    return count;
}

static uint32_t put_pairs(const struct redis_call *call, kv_step *ret)
{
    for (uint32_t i = 1; i < call->count; i += 2) {
        if (i + 1 == call->count || redis_is_reserved(call->words[i + 1])) {
            return 0;
        }
        if (ret != NULL) {
            ret[i / 2] =
                kv_step_of(KV_STEP_PUT, gate_bytes(call->words[i]), gate_bytes(call->words[i + 1]));
        }
    }
    return call->count / 2;
}

/* SETEX key time value, or SET key value EX time; and the same in ms. */
static uint32_t put_timed(const struct redis_call *call, kv_step *ret)
{
    const bool is_setex = call->command->variant != 0;
    const bool seconds =
        is_setex ? call->command->variant == REDIS_SECONDS : redis_word_is(call, 3, "ex");
    if (!is_setex && (call->count != 5 || (!seconds && !redis_word_is(call, 3, "px")))) {
        return 0;
    }
    const kv_slice value = call->words[is_setex ? 3 : 2];
    int64_t time;
    if (redis_is_reserved(value) || !redis_integer_parse(call->words[is_setex ? 2 : 4], &time) ||
        time <= 0 || time > DIRECT_TIME_MAX) {
        return 0;
    }
    if (ret != NULL) {
        ret[0] = kv_step_of(KV_STEP_PUT, gate_bytes(call->words[1]), gate_bytes(value));
        ret[1] = kv_step_number(KV_STEP_LAST, ret[0].key, seconds ? 1000 * time : time);
    }
    return 2;
}

static uint32_t add(const struct redis_call *call, kv_step *ret)
{
    int64_t by = 1;
    if (call->count == 3 && (!redis_integer_parse(call->words[2], &by) || by == INT64_MIN)) {
        return 0;
    }
    if (ret != NULL) {
        *ret =
            kv_step_number(KV_STEP_INCR, gate_bytes(call->words[1]), by * call->command->variant);
    }
    return 1;
}

uint32_t gate_direct_steps(const struct redis_call *call, kv_step *ret)
{
    switch (call->command->way) {
    case REDIS_WAY_READ:
    case REDIS_WAY_BROWSE:
        return each_key(call, redis_keys_ignore_values(call) ? KV_STEP_STAT : KV_STEP_GET, ret);
    case REDIS_WAY_DELETE:
        return each_key(call, KV_STEP_DELETE, ret);
    case REDIS_WAY_PUT:
        return call->count == 3 || call->command->keys == REDIS_KEYS_PAIRS ? put_pairs(call, ret)
                                                                           : put_timed(call, ret);
    case REDIS_WAY_ADD:
        return add(call, ret);
    case REDIS_WAY_INSPECT:
    case REDIS_WAY_AWAIT:
    case REDIS_WAY_CHANGE:
    case REDIS_WAY_POP:
    case REDIS_WAY_SCRIPT:
    case REDIS_WAY_SESSION:
    case REDIS_WAY_CONTROL:
    case REDIS_WAY_JOB:
        break;
    }
    return 0;
}

struct redis_entry *gate_view_add(struct redis_view *view, kv_slice key, const kv_result *result,
                                  uint32_t row)
{
    const kv_slice value = gate_slice(kv_result_value(result, row));
    return redis_view_add(view, key, kv_result_present(result, row) ? &value : NULL);
}

bool gate_direct_reply(struct redis_call *call, const kv_result *result, uint32_t row,
                       struct redis_view *view)
{
    int64_t number = 0;
    switch (call->command->way) {
    case REDIS_WAY_READ:
    case REDIS_WAY_BROWSE:
        for (uint32_t i = 0; i < redis_key_count(call); i++) {
            (void)gate_view_add(view, redis_key(call, i), result, row + i);
        }
        const bool ran = redis_call_run(call, view);
        redis_view_clear(view);
        redis_pager_close(&view->pager);
        return ran;
    case REDIS_WAY_DELETE:
        for (uint32_t i = 0; i < redis_key_count(call); i++) {
            if (kv_result_present(result, row + i)) {
                number++;
            }
        }
        redis_integer(&call->reply, number);
        break;
    case REDIS_WAY_PUT:
        redis_status(&call->reply, "OK");
        break;
    case REDIS_WAY_ADD:
        (void)redis_integer_parse(gate_slice(kv_result_value(result, row)), &number);
        redis_integer(&call->reply, number);
        break;
    case REDIS_WAY_INSPECT:
    case REDIS_WAY_AWAIT:
    case REDIS_WAY_CHANGE:
    case REDIS_WAY_POP:
    case REDIS_WAY_SCRIPT:
    case REDIS_WAY_SESSION:
    case REDIS_WAY_CONTROL:
    case REDIS_WAY_JOB:
        break;
    }
    return true;
}
