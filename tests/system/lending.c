/* SPDX-License-Identifier: Apache-2.0 */
/* lending: procedures for the tests of calls that borrow keys. Their arguments are whole keys. */
#include "kv_procedure.h"
#include "tests/support/text_number.h"

static int64_t add(kv_call *call, const char *key, int64_t amount)
{
    const int64_t sum = text_number(kv_call_get_key(call, key)) + amount;
    kv_call_put_key(call, key, kv_call_decimal(call, sum));
    return sum;
}

/* "FROM TO" moves 1, and answers how many calls of this tag have done that. */
static void shift(kv_call *call)
{
    const int64_t count = text_number(kv_call_get(call, "shifts")) + 1;
    (void)add(call, kv_call_word(call, 0).data, -1);
    (void)add(call, kv_call_word(call, 1).data, 1);
    kv_call_put(call, "shifts", kv_call_decimal(call, count));
    kv_call_answer(call, kv_call_decimal(call, count));
}

static void peek(kv_call *call)
{
    const kv_text value = kv_call_get_key(call, kv_call_word(call, 0).data);
    kv_call_answer(call, value.data == NULL ? kv_text_of("absent") : value);
}

static void drop(kv_call *call)
{
    kv_call_remove_key(call, kv_call_word(call, 0).data);
}

/* "PREFIX COUNT" writes 1 MiB to each of PREFIX1 to PREFIXCOUNT. */
static void swell(kv_call *call)
{
    const size_t size = (size_t)1024 * 1024;
    const kv_text value = {memset(kv_call_memory(call, size), 'x', size), size};
    char key[64];
    for (int64_t i = text_number(kv_call_word(call, 1)); i > 0; i--) {
        (void)snprintf(key, sizeof key, "%s%" PRId64, kv_call_word(call, 0).data, i);
        kv_call_put_key(call, key, (kv_text){value.data, size - 1000});
    }
}

/* "KEY" hands that key's value to a call of `take` (docs/examples/procedures.c). */
static void hand_over(kv_call *call)
{
    (void)kv_call_run(call, "give", kv_call_get_key(call, kv_call_word(call, 0).data));
}

KV_PROCEDURES({"shift", shift}, {"peek", peek}, {"drop", drop}, {"swell", swell},
              {"hand-over", hand_over});
