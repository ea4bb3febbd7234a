/* SPDX-License-Identifier: Apache-2.0 */
/* change: what a watch tells, as text and JSON, the same for kvctl watch and the listeners of
 * kvgate. The caller frees what he gets. */
#ifndef CLIENT_KVCTL_CHANGE_H
#define CLIENT_KVCTL_CHANGE_H

#include "client/format/json.h"
#include "multicast/base/limits.h"

/* "1:10,2:20" as up to KV_GROUPS_MAX positions. False: it has another form. */
bool format_positions_parse(const char *text, kv_watch_position *ret, uint32_t *ret_count);

/* Format the positions at which a watch resumes as a JSON string such as "1:10,2:20". */
json_t *format_position_list_json(const kv_watch_position *positions, uint32_t count);

json_t *format_event_json(const char *event);
json_t *format_change_json(enum kvctl_encoding encoding, const kv_change *change);

/* Add `expired` to the JSON of a deletion, and `previous` if it is wanted. */
void format_add_details(json_t *json, enum kvctl_encoding encoding, bool is_deletion,
                        const kv_change_details *details, bool previous);

/* A transaction's event ends with an empty list `changes`. The second function makes its items. */
json_t *format_commit_json(const kv_commit *commit);
json_t *format_commit_change_json(enum kvctl_encoding encoding, const kv_commit_change *change,
                                  bool previous);

#endif
