/* SPDX-License-Identifier: Apache-2.0 */
/* packed: the rows of a listing as plain bytes, which need no escapes, no hex and no parser.
 *
 * A row has three sizes of four bytes each, with the highest byte first. Its key, its value and its
 * version follow, and have those sizes. The version is the same text as in JSON.
 *
 * Threads: any.
 *
 * Tests. tests/gate/test_listings.py, tests/packages/test_pages.py */
#ifndef CLIENT_FORMAT_PACKED_H
#define CLIENT_FORMAT_PACKED_H

#include "client/format/json.h"

/* Append a scan's page to `rows`. Return the rest of its answer, which format_pages_join takes and
 * the caller owns. That "result" has only the last key, which is the bound of the next page. */
json_t *format_page_pack(const kv_result *page, bool keys_only, struct kv_buffer *rows);

#endif
