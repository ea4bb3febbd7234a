/* SPDX-License-Identifier: Apache-2.0 */
/* kv_number: converts between numbers and the values that hold them. */
#ifndef PARTITION_COMMAND_KV_NUMBER_H
#define PARTITION_COMMAND_KV_NUMBER_H

#include "multicast/base/bytes.h"

#define KV_NUMBER_BYTES_MAX 20 /* "-9223372036854775808" */

/* A canonical decimal number: an optional minus, digits without leading zeros, no "-0", within 64
 * bits. Those and only those are numbers, so that the text of a number and its value are one to
 * one. */
bool kv_number_parse(kv_slice text, int64_t *ret);

/* Write the canonical form; returns its size. */
size_t kv_number_format(int64_t number, char ret[KV_NUMBER_BYTES_MAX]);

#endif
