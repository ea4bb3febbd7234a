/* SPDX-License-Identifier: Apache-2.0 */
/* audit_entry: words an admin's command for the audit log, mostly as the kvctl command that gives
 * it. An entry has no key, prefix, tag or password. Inputs are borrowed. */
#ifndef KV_KVD_AUDIT_ENTRY_H
#define KV_KVD_AUDIT_ENTRY_H

#include "multicast/node/base/node_permit.h"
#include "multicast/wire/directory.h"
#include "partition/command/command.h"

/* `map` is the oracle's before the command, or NULL at a partition. `ret` must hold "". */
void audit_entry_write(const struct wire_command *command, const struct wire_directory *map,
                       char ret[NODE_AUDIT_ENTRY_BYTES]);

#endif
