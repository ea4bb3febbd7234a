/* SPDX-License-Identifier: Apache-2.0 */
/* moment: a point in time, in the forms that kvctl, logs and date(1) print. Any thread. */
#ifndef CLIENT_FORMAT_MOMENT_H
#define CLIENT_FORMAT_MOMENT_H

#include <stdint.h>

#define FORMAT_MOMENT_FORMS                                                                        \
    "2026-12-25T22:50:00Z, '2026-12-25 23:50 +01:00', a local time such as '2026-12-25 23:50', "   \
    "2026-12-25, 23:50 or 'yesterday 23:50', the output of date, @SECONDS since 1970, now, or "    \
    "10m for that long ago"

/* A time stands for its whole second, or for the whole of its last decimal place. A date alone is
 * its first second. Both numbers are Unix microseconds, and at least 1. */
struct format_moment {
    uint64_t before_us;  /* the last one before it, for "since" */
    uint64_t last_us;    /* the last one within it, for "at" and "until" */
    const char *problem; /* static text: why the time is refused; or NULL */
    bool lacks_date;     /* The text names only a time of day, which is taken as today's. */
};

/* A duration counts back from this machine's clock. Any form without a zone may end with an offset
 * such as " +01:00". False: the text names no single moment, and only `problem` is set. */
bool format_moment_parse(const char *text, struct format_moment *ret);

#endif
