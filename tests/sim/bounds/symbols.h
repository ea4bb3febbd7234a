/* SPDX-License-Identifier: Apache-2.0 */
/* symbols: the names of this program's functions, from its own symbol table. */
#ifndef KV_SIM_BOUNDS_SYMBOLS_H
#define KV_SIM_BOUNDS_SYMBOLS_H

/* Return the name of the function that contains `address`, or "?". The text stays valid. Call this
 * only outside of a simulated process. */
const char *symbols_function_at(const void *address);

#endif
