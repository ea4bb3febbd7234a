/* SPDX-License-Identifier: Apache-2.0 */
/* kv_pages: values for the `number` of a scan, for programs of this tree. */
#ifndef CLIENT_LIB_KV_PAGES_H
#define CLIENT_LIB_KV_PAGES_H

#include "client/lib/kv.h" /* KV_SCAN_LOOSE is -1 */

/* A forward page has versions and a digest, as in a snapshot. */
#define KV_SCAN_WITH_VERSIONS (-2)

/* Both of these. */
#define KV_SCAN_LOOSE_WITH_VERSIONS (-3)

#endif
