/* SPDX-License-Identifier: Apache-2.0 */
/* session: a Redis client. It sends the operations of the model, one at a time, and records what it
 * is told. Any error that the model cannot explain, such as a missing page, fails the run. */
#ifndef KV_SIM_GATE_SESSION_H
#define KV_SIM_GATE_SESSION_H

#include "tests/sim/gate/model.h"

/* Set `gateway`; the rest begins as zero. It connects again when it has to. */
struct redis_session {
    uint32_t gateway;
    struct stream *stream;
    size_t read; /* the read position in the stream's replies */
};

/* The size of every element and string. Set it before the first operation. */
extern size_t redis_session_element_bytes;

/* Requests are sent only at multiples of this time, so that they share batches. 0: at once. */
extern uint64_t redis_session_beat_us;

/* False: it was not executed, or its outcome is unknown. If there is no reply by the true time
 * `until`, the client closes its connection. */
bool redis_session_run(struct redis_session *session, const struct redis_model_operation *operation,
                       uint64_t until);

/* Send WATCH, pause, and then run the operation between MULTI and EXEC. At most
 * REDIS_MODEL_WATCHES_MAX times in a run. */
bool redis_session_run_watched(struct redis_session *session, enum redis_model_key key,
                               struct redis_model_operation operation, uint64_t pause_us);

#endif
