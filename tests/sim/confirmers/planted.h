/* SPDX-License-Identifier: Apache-2.0 */
/* planted: the bugs of planted.cmake. Each breaks one rule of confirmers.md. */
#ifndef KV_SIM_CONFIRMERS_PLANTED_H
#define KV_SIM_CONFIRMERS_PLANTED_H

enum confirmer_bug {
    CONFIRMER_NO_BUG,
    CONFIRMER_ANY_QUESTION,    /* CF1: the term of another read's question counts */
    CONFIRMER_NO_MAJORITY,     /* CF2 */
    CONFIRMER_NEW_LEADER,      /* CF2: it has committed nothing of its own term */
    CONFIRMER_NOT_DELIVERED,   /* CF2: the read does not wait for its index */
    CONFIRMER_CONFIRMS_OTHERS, /* CF3 */
    CONFIRMER_QUEUE_SKIPS,     /* CF3: a queued read takes no round */
    CONFIRMER_LEADERLESS,      /* CF4 */
    CONFIRMER_SUSPENDED,       /* CF4 */
    CONFIRMER_NOT_COMPARED,    /* CF5 */
    CONFIRMER_NOT_AWAITED,     /* CF5 */
    CONFIRMER_EARLIER_VOTE     /* CF6: only votes after the read's arrival count */
};

extern enum confirmer_bug confirmer_planted;

#define PLANTED(NAME) (confirmer_planted == CONFIRMER_##NAME)

#endif
