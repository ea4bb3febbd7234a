/* SPDX-License-Identifier: Apache-2.0 */
/* dates: the first places of the answer to a SCAN. [placement.md, RD12] They name no group, so a
 * client that does not know them skips them. */
#ifndef PARTITION_COMMAND_DATES_H
#define PARTITION_COMMAND_DATES_H

#include "partition/command/command.h"

/* After those of an MGET comes the first expiry time of the page's rows, as a clock in Unix
 * milliseconds; 0: none. */
enum { WIRE_DATE_FIRST_END = WIRE_DATES, WIRE_PAGE_DATES };

#endif
