/* SPDX-License-Identifier: Apache-2.0 */
/* fail_each: does something again and again, each time with another call of the file layer failing,
 * until each has failed once. */
#ifndef KV_TESTS_FAIL_EACH_H
#define KV_TESTS_FAIL_EACH_H

#include "multicast/base/failpoint.h"

/* Each passing of each of the points (a list that ends with NULL) fails by `action`, e.g.
 * "nospace", and then `run` must return `wanted`; without a failure OK. What must be true behind a
 * failure is for `run` to check. Returns how many calls failed. */
static inline unsigned fail_each(const char *const *points, const char *action, enum status wanted,
                                 enum status (*run)(void *context), void *context)
{
    unsigned count = 0;
    for (; *points != NULL; points++) {
        bool failed = true;
        for (unsigned nth = 1; failed; nth++) {
            char text[128], error[FAILPOINT_ERROR_BYTES];
            (void)snprintf(text, sizeof text, "%s=%s@%u", *points, action, nth);
            assert_int_equal(failpoint_arm(text, error), STATUS_OK);
            const enum status status = run(context);
            failed = failpoint_taken() > 0;
            failpoint_disarm();
            assert_int_equal(status, failed ? wanted : STATUS_OK);
            count += failed;
        }
    }
    return count;
}

#endif
