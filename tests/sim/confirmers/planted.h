/* SPDX-License-Identifier: Apache-2.0 */
/* planted: the bugs of planted.cmake. Each breaks one rule of confirmers.md. */
#ifndef KV_SIM_CONFIRMERS_PLANTED_H
#define KV_SIM_CONFIRMERS_PLANTED_H

enum confirmer_bug {
    CONFIRMER_NO_BUG,
    CONFIRMER_ANY_QUESTION,    /* CF1: the term of another read's question counts */
    CONFIRMER_NO_MAJORITY,     /* [CF2] the confirmers must form a majority */
    CONFIRMER_NEW_LEADER,      /* CF2: it has committed nothing of its own term */
    CONFIRMER_NOT_DELIVERED,   /* CF2: the read does not wait for its index */
    CONFIRMER_CONFIRMS_OTHERS, /* [CF3] a read confirms no other read */
    CONFIRMER_QUEUE_SKIPS,     /* CF3: a queued read takes no round */
    CONFIRMER_LEADERLESS,      /* [CF4] a replica without a leader tells no term */
    CONFIRMER_SUSPENDED,       /* [CF4] a suspended replica tells no term */
    CONFIRMER_NOT_COMPARED,    /* [CF5] the terms must be equal */
    CONFIRMER_NOT_AWAITED,     /* [CF5] every confirmer must answer */
    CONFIRMER_EARLIER_VOTE     /* CF6: only votes after the read's arrival count */
};

extern enum confirmer_bug confirmer_planted;

#define PLANTED(NAME) (confirmer_planted == CONFIRMER_##NAME)

#endif
