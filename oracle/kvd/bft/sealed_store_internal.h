/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_store_internal: what sealed_store.c (states) and sealed_calls.c (commands) share. */
#ifndef KV_KVD_SEALED_STORE_INTERNAL_H
#define KV_KVD_SEALED_STORE_INTERNAL_H

#include "oracle/kvd/bft/sealed_store.h"
#include "oracle/kvd/replica/state.h"
#include "partition/command/command.h"

#define SEALED_PARTITION ((kv_group_id){1})

/* [rule 13; Lewi et al., Securing Update Propagation with Homomorphic Hashing, 2019] The sum of all rows: LtHash16. */
#define SEALED_SUM_LANES 1024
struct sealed_sum {
    uint16_t lanes[SEALED_SUM_LANES]; /* little endian */
    uint64_t bytes;                   /* that the rows take in an image */
};

/* Whose a session is, so that nobody else can use up its ids. Numbers are big endian: the table is searched and saved as bytes. */
struct sealed_owner {
    uint64_t session, nonce;
    seal_digest client;
};

struct sealed_store {
    struct engine *engine;
    struct engine_effects effects;
    struct state *checkpoints;
    struct file_path directory;
    uint32_t table_count;
    struct sealed_table {
        struct sealed_sum *sum;
        uint8_t number;
        struct store *rows;
    } tables[MACHINE_STORES_MAX];

    /* Replicated, beside the engine. */
    uint64_t clock;
    struct kv_buffer owners; /* by session, KV_SESSIONS_MAX at most */
    struct sealed_sum sum;

    uint64_t index; /* of the entry that is executed */
    struct kv_buffer answer_bytes;
    struct wire_command command;
    struct wire_answer answer;
};

/* Slots of member.h. */
void sealed_store_begin(void *state, uint64_t index, uint64_t clock, uint64_t earliest);
enum status sealed_store_execute(void *state, seal_digest client, const struct sealed_call *call,
                                 struct sealed_answer *ret);

#endif
