/* SPDX-License-Identifier: Apache-2.0 */
/* clashing: procedures, a helper and a variable that are not static and have names of libc. */
#include "kv_procedure.h"
#include "tests/support/text_number.h"

void revoke(kv_call *call);
void advance(kv_call *call);
int64_t step(int64_t number);

extern const char *tzname;
const char *tzname = "own data";

int64_t step(int64_t number)
{
    return number + 1;
}

void revoke(kv_call *call)
{
    kv_call_answer(call, kv_text_of(tzname));
}

void advance(kv_call *call)
{
    kv_call_answer(call, kv_call_decimal(call, step(text_number(kv_call_argument(call)))));
}

KV_ALLOW_IMPORTS; /* Nothing writes the variable. */
KV_PROCEDURES({"revoke", revoke}, {"advance", advance});
