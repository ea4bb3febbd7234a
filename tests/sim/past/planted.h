/* SPDX-License-Identifier: Apache-2.0 */
/* planted: the environment wakes a bug of planted.cmake, so that any unit test can run with it. */
#ifndef KV_SIM_PAST_PLANTED_H
#define KV_SIM_PAST_PLANTED_H

#include <stdlib.h>

#define PLANTED(NAME) (getenv("KV_PLANTED_" #NAME) != NULL)

#endif
