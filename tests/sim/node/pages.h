/* SPDX-License-Identifier: Apache-2.0 */
/* pages: scans beside the transactions of another client. */
#ifndef TESTS_SIM_NODE_PAGES_H
#define TESTS_SIM_NODE_PAGES_H

#include "client/lib/kv.h"

void pages_run(kv_client *client);

#endif
