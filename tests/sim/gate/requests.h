/* SPDX-License-Identifier: Apache-2.0 */
/* requests: what lies below the HTTP listener, in a process of its own: the admission, the shared
 * clients, client/request and the feeds. Threads stand in for connections. */
#ifndef KV_SIM_GATE_REQUESTS_H
#define KV_SIM_GATE_REQUESTS_H

/* Run it to its end. The cluster must be healthy, and is so again afterwards. */
void gate_check_requests(void);

#endif
