/* SPDX-License-Identifier: Apache-2.0 */
/* latch: procedures that run until their test ends them, whatever the speed of the machine. */
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include "kv_procedure.h"
#include "tests/support/text_number.h"

#define POLL_MS 20

/* Append to the file, to show that the call has begun, and wait until the file is removed. */
static void await_removal(const char *path)
{
    const int file = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (file >= 0) {
        (void)!write(file, "\n", 1);
        (void)close(file);
    }
    while (access(path, F_OK) == 0) {
        (void)poll(NULL, 0, POLL_MS);
    }
}

/* "FILE" */
static void hold(kv_call *call)
{
    await_removal(kv_call_argument(call).data);
}

/* "KEY FILE" adds 10 to a borrowed key at its end. */
static void hold_loan(kv_call *call)
{
    const kv_text key = kv_call_word(call, 0);
    await_removal(kv_call_argument(call).data + key.size + 1);
    const int64_t sum = text_number(kv_call_get_key(call, key.data)) + 10;
    kv_call_put_key(call, key.data, kv_call_decimal(call, sum));
}

KV_ALLOW_IMPORTS;
KV_PROCEDURES({"hold", hold}, {"hold-loan", hold_loan});
