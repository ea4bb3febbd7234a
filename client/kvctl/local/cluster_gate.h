/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_gate: the kvgate of a local cluster. It keeps nothing, so it is killed and never asked to
 * end; and a cluster serves without it. */
#ifndef CLIENT_KVCTL_CLUSTER_GATE_H
#define CLIENT_KVCTL_CLUSTER_GATE_H

#include "client/kvctl/local/cluster.h"
#include "multicast/file/file.h"

struct kvctl_gate_addresses {
    char redis[64], http[64];
    bool has_console;
};

/* Read where the gateway listens, or has listened last. Return false if that is not known. */
bool kvctl_gate_read_addresses(const struct kvctl_local *local, struct kvctl_gate_addresses *ret);

/* The path of the kvgate next to this program. False: there is none. */
bool kvctl_gate_find(struct file_path *ret);

#define KVCTL_GATE_MISSING                                                                         \
    "there is no kvgate next to kvctl; install kv-server, or install the libraries that 'make' "   \
    "names and build again"

#define KVCTL_GATE_OPTIONS "KVGATE_OPTIONS"

/* Copy that variable's value to `text`, and append a pointer to each of its words to `words`. A
 * failure has been reported. */
enum kvctl_exit kvctl_gate_split_options(const struct kvctl_cluster *cluster,
                                         struct kv_buffer *text, struct kv_buffer *words);

/* Return whether one of such words begins with `prefix`. */
bool kvctl_gate_has_option(const struct kv_buffer *words, const char *prefix);

/* Start it unless it runs, on its ports of before if they are free; takes the lock on the
 * directory. A failure is only a note, unless the user has given options. */
enum kvctl_exit kvctl_gate_ensure(struct kvctl_cluster *cluster);
void kvctl_gate_stop(const struct kvctl_cluster *cluster);

/* The cluster has been closed: make the user "gate", whose password is in D/gate/password, unless
 * there is or was one; and restart a gate that runs, which has served everybody. A failure has been
 * reported. The password is random unless one is `chosen`. */
enum kvctl_exit kvctl_gate_secure(struct kvctl_cluster *cluster, const char *chosen);

/* Find the identity file of the gateway's own user, and let that serve the user of --anonymous in
 * `words`. False: there is none, or `words` name one. */
bool kvctl_gate_prepare_identity(const struct kvctl_cluster *cluster, const struct kv_buffer *words,
                                 struct file_path *ret);

/* kill, pause, resume or restart it, as the command says. A failure has been reported. */
enum kvctl_exit kvctl_gate_act(struct kvctl_cluster *cluster);

/* Describe the gateway's state, process and addresses. The JSON object has pid, state, log, redis,
 * http and password_file. */
void kvctl_gate_print(const struct kvctl_local *local);
json_t *kvctl_gate_json(const struct kvctl_local *local);

#endif
