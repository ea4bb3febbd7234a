/* SPDX-License-Identifier: Apache-2.0 */
/* kv_pages: values for the `number` of a scan, for programs of this tree. */
#ifndef CLIENT_LIB_KV_PAGES_H
#define CLIENT_LIB_KV_PAGES_H

/* The page need not be of one moment, so it is read once and never pauses writers.
 * [placement.md, R13] */
#define KV_SCAN_LOOSE (-1)

/* A forward page has versions and a digest, as in a snapshot. */
#define KV_SCAN_WITH_VERSIONS (-2)

#endif
