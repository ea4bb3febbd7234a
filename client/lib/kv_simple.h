/* SPDX-License-Identifier: Apache-2.0 */
/* kv_simple: the writes that libkv and its programs all treat alike: one key, values as the table
 * of operations says, and an answer that is only a verdict. */
#ifndef KV_LIB_KV_SIMPLE_H
#define KV_LIB_KV_SIMPLE_H

/* X(NAME), for which there are a KV_OP_NAME and a WIRE_OP_NAME. */
#define KV_SIMPLE_MAP(X) X(PUT) X(PUT_IF_ABSENT) X(CAS) X(APPEND)

/* KV_SIMPLE_MAP(KV_SIMPLE_CASE) gives their labels in a switch, which so stays exhaustive. */
#define KV_SIMPLE_CASE(NAME) case KV_OP_##NAME:

#endif
