/* SPDX-License-Identifier: Apache-2.0 */
/* scout: see the header. */
#include "client/endpoints/scout.h"

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>

#include "multicast/base/bytes.h"

/* Between two looks at the map, and at whether to stop. */
#define SCOUT_LOOK_MS 50

struct kv_scout {
    const char *endpoints;
    kv_client_options options;
    kv_client *client; /* belongs to the thread */
    pthread_t thread;
    atomic_bool stopping;
    pthread_mutex_t mutex; /* protects `addresses` */
    struct kv_addresses addresses;
};

/* A client stays with the first cluster id that it learns; the program's next clients do not. */
static void maybe_reopen(struct kv_scout *scout)
{
    kv_client *next = NULL;
    if ((kv_client_is_orphaned(scout->client) || kv_client_is_out_of_memory(scout->client)) &&
        kv_client_open(scout->endpoints, &scout->options, &next) == KV_OK) {
        kv_client_close(&scout->client);
        scout->client = next;
        kv_scout_guide(scout, next);
    }
}

static void *run_thread(void *context)
{
    struct kv_scout *scout = context;
    while (!scout->stopping) {
        struct kv_addresses seen;
        (void)kv_client_run(scout->client, SCOUT_LOOK_MS);
        kv_discovery_addresses(scout->client, &seen);
        if (seen.count > 0) {
            pthread_mutex_lock(&scout->mutex);
            scout->addresses = seen;
            pthread_mutex_unlock(&scout->mutex);
        }
        maybe_reopen(scout);
    }
    return NULL;
}

struct kv_scout *kv_scout_new(const char *endpoints, const kv_client_options *options)
{
    struct kv_scout *scout = kv_alloc(sizeof *scout);
    sigset_t all;
    sigset_t before;
    *scout = (struct kv_scout){
        .endpoints = endpoints, .options = *options, .mutex = PTHREAD_MUTEX_INITIALIZER};
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    const bool runs = kv_client_open(endpoints, options, &scout->client) == KV_OK &&
                      pthread_create(&scout->thread, NULL, run_thread, scout) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (!runs) {
        kv_client_close(&scout->client);
        kv_free(scout);
    }
    return runs ? scout : NULL;
}

void kv_scout_destroy(struct kv_scout **scout)
{
    if (*scout != NULL) {
        (*scout)->stopping = true;
        pthread_join((*scout)->thread, NULL);
        kv_client_close(&(*scout)->client);
        kv_free(*scout);
        *scout = NULL;
    }
}

void kv_scout_addresses(struct kv_scout *scout, struct kv_addresses *ret)
{
    ret->count = 0;
    if (scout != NULL) {
        pthread_mutex_lock(&scout->mutex);
        *ret = scout->addresses;
        pthread_mutex_unlock(&scout->mutex);
    }
}

void kv_scout_guide(struct kv_scout *scout, kv_client *client)
{
    struct kv_addresses addresses;
    kv_scout_addresses(scout, &addresses);
    kv_discovery_offer(client, &addresses);
}
