/* SPDX-License-Identifier: Apache-2.0 */
/* The procedures of docs/use/procedures.md: a payment between tenants, and a total. */
#include "kv_procedure.h"

#define PAGE_ROWS 100

/* "ROW KEY MONEY" pays from a row of the call's tag to any key. It answers what ROW has left. */
static void pay(kv_call *call)
{
    const char *from = kv_call_word(call, 0).data;
    const char *to = kv_call_word(call, 1).data;
    const int64_t money = kv_call_number(call, kv_call_word(call, 2));
    const int64_t has = kv_call_number(call, kv_call_get(call, from));
    if (money <= 0 || has < money) {
        kv_call_refuse(call, "not enough");
    }
    kv_call_put(call, from, kv_call_decimal(call, has - money));
    const int64_t old = kv_call_number(call, kv_call_get_key(call, to));
    kv_call_put_key(call, to, kv_call_decimal(call, kv_call_sum(call, old, money)));
    kv_call_answer(call, kv_call_get(call, from));
}

/* Answers the sum of all rows of the tag. Each page ends below the previous page's last name. */
static void total(kv_call *call)
{
    kv_call_row rows[PAGE_ROWS];
    const char *below = NULL;
    int64_t sum = 0;
    uint32_t count = 0;
    do {
        count = kv_call_list(call, NULL, below, KV_CALL_DESCENDING, rows, PAGE_ROWS);
        for (uint32_t i = 0; i < count; i++) {
            sum = kv_call_sum(call, sum, kv_call_number(call, rows[i].value));
            below = rows[i].name.data;
        }
    } while (count == PAGE_ROWS && below[0] != '\0');
    kv_call_answer(call, kv_call_decimal(call, sum));
}

KV_PROCEDURES({"pay", pay}, {"total", total});
