/* SPDX-License-Identifier: Apache-2.0 */
/* planted: which bug is awake in the broken copy of turns.c (planted.cmake). */
#ifndef TESTS_UNIT_TURNS_PLANTED_H
#define TESTS_UNIT_TURNS_PLANTED_H

#define PLANTED_MAP(X)                                                                             \
    X(PLACES_AT_ONCE, "U2: places are taken at once")                                              \
    X(QUEUED_LOSES_TURN, "U2: who has to queue loses the rest of its turn")                        \
    X(SIGNAL_AT_ONCE, "U2: a signal without the turn")                                             \
    X(WAIT_AT_ONCE, "U2: a wait without the turn")                                                 \
    X(END_AT_ONCE, "U2: an end without the turn")                                                  \
    X(NOBODY_STUCK, "U4: the turn waits for every queued call")                                    \
    X(ALL_STUCK, "U4: it passes over every queued call")                                           \
    X(SEEN_IS_CIRCLE, "U4: an owner seen before is a circle")                                      \
    X(NO_CIRCLES, "U5: nobody looks for circles")                                                  \
    X(IN_ON_ARRIVAL, "G2: a call is in the ring when it has arrived")

enum planted {
    PLANTED_NONE,
#define X(NAME, text) PLANTED_##NAME,
    PLANTED_MAP(X)
#undef X
};

extern enum planted planted;

#define PLANTED(NAME) (planted == PLANTED_##NAME)

#endif
