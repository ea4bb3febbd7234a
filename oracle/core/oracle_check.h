/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_check: the invariants of the oracle's machine. Pure and slow, for simulators and fuzzers.
 * A damaged or salvaged state need not pass. */
#ifndef ORACLE_CORE_ORACLE_CHECK_H
#define ORACLE_CORE_ORACLE_CHECK_H

#include "partition/engine/machine.h"

struct oracle_machine;

/* Between two steps: check the leases, the wait queue, the pins and the placed keys. */
void oracle_machine_check(const struct machine *machine);

/* Before oracle_lease_execute: assert that the open command may have this verdict. */
void oracle_check_lease_verdict(const struct oracle_machine *machine, enum wire_verdict verdict);

#endif
