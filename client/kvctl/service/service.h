/* SPDX-License-Identifier: Apache-2.0 */
/* service: what `kvctl service` knows of a service: the plan in its file, and what it observes
 * (docs/operations/services.md, DP1 to DP6).
 *
 * The directory NAME.service beside the file holds keys and hints. The membership is always read
 * from the service itself, so a command may be killed at any point.
 *
 * Errors.     A function that returns false has left an exit code and a message in the service.
 *             Nothing is printed before the command ends.
 * Ownership.  Inputs are borrowed. One thread. */
#ifndef KV_SERVICE_SERVICE_H
#define KV_SERVICE_SERVICE_H

#include <inttypes.h>

#include "client/kvctl/cli/target.h"
#include "client/lib/service_client_file.h"
#include "multicast/bft/counter/counter_sodium.h"
#include "multicast/bft/core/bft_message.h"
#include "multicast/file/file.h"

#define SERVICE_PLACES_MAX (SERVICE_ADDRESSES_MAX / 2)

/* The maximum size of a command line or a path in the file, with the final NUL. */
#define SERVICE_TEXT_BYTES 1024

/* A new replica has this long to catch up, unless --timeout says otherwise. After that, the error
 * below is reported. */
#define SERVICE_LEARN_MS 3600000
#define SERVICE_NOT_LEARNT                                                                         \
    "has not caught up; check that both of its ports are reachable from here and from the "        \
    "other hosts"

#define SERVICE_STALLED                                                                            \
    "has stopped at procedure calls that crashed it twice; fix the procedure and run 'kvctl "      \
    "service "                                                                                     \
    "skip', or renew it if the other replicas serve"

#define SERVICE_LAST_RESORT                                                                        \
    "'renew' needs a quorum, so if too many disks are lost for good, run 'kvctl salvage' on the "  \
    "remaining ones (docs/operations/services.md)"

/* [DP6] Node ids are never reused, so scheduled renewals leave a third of them for failures. */
#define SERVICE_RENEWED_ID_MAX (KV_NODES_MAX * 2 / 3)

/* Replicas have this long to start, unless --timeout says otherwise. */
#define SERVICE_START_MS 60000

/* The operator's own client file in NAME.service, which exists before the public one. */
#define SERVICE_OWN_CLIENT_FILE "own.kvs"

enum service_kind { SERVICE_CRASH, SERVICE_PROCESS, SERVICE_MACHINE };
extern const char *const service_kind_names[];

struct service_place {
    char name[BFT_NAME_BYTES];
    char addresses[2][BFT_ADDRESS_BYTES]; /* two, so that a successor can run beside it */
    char monitors[2][BFT_ADDRESS_BYTES];  /* for the replica at each of those; may be "" */
    char zone[BFT_ADDRESS_BYTES];
    char run[SERVICE_TEXT_BYTES], directory[SERVICE_TEXT_BYTES]; /* may be "" */
};

/* A replica, as it was last observed. */
struct service_replica {
    const struct service_place *place; /* NULL: no longer in the file */
    char name[BFT_NAME_BYTES], address[BFT_ADDRESS_BYTES];
    uint32_t id; /* names its directory; a later replica has a higher one */
    uint64_t born_s, term, lag;
    bool answers, serves, lies;
    bool recovers;                /* the replica answers, and will serve when it has caught up */
    struct bft_standing standing; /* the replica's signed statement; version 0: there is none */
};

struct service_view {
    bool confirmed; /* the service has answered; else the replicas are what was known before */
    uint32_t epoch; /* the highest id that has been a member */
    uint32_t count;
    struct service_replica replicas[BFT_REPLICAS_MAX];
    /* For the Byzantine kinds, these give the confirmed entry and what f+1 replicas state as of
     * that entry. */
    uint64_t index;
    bool agreed, suspended;
    struct bft_policy policy;
    /* For kind crash, these tell whether a node is still handing over, and list all nodes that are
     * not out. */
    bool changing;
    uint32_t kept_count;
    uint16_t kept[KV_NODES_MAX];
};

struct service {
    const struct kvctl_options *options;
    const struct service_way *way;
    enum kvctl_exit code;
    char error[SERVICE_TEXT_BYTES];

    /* The plan. */
    struct file_path file, home, client_file; /* absolute */
    char name[BFT_NAME_BYTES];
    enum service_kind kind;
    uint32_t faults, count, partitions;
    uint64_t renew_ms, away_ms; /* 0: never */
    bool secure, units;
    struct file_path procedures;      /* or "" */
    uint32_t delay_ms, mode, threads; /* as in struct bft_policy */
    uint32_t client_count, place_count;
    bool serves_anybody; /* the file says `clients: anybody` */
    bool serves_own_key; /* the file names no clients, and `clients` has the generated key */
    bft_public_key clients[BFT_CLIENTS_MAX];
    struct service_place places[SERVICE_PLACES_MAX]; /* those of the founders first */
    char endpoints[SERVICE_ADDRESSES_MAX * BFT_ADDRESS_BYTES];

    bft_secret secret;
    int lock;
    struct seal_text programs; /* the programs' digest, set by service_install */
    struct bft_list list;      /* the view's list of replicas, for the Byzantine kinds */
    uint64_t list_ends_s;      /* the earliest expiry that a replica has */
    struct service_view view;
};

/* Each kind of service implements these operations. */
struct service_way {
    /* Make and start the first replicas; their places have the programs. */
    bool (*found)(struct service *service);
    /* Fill the view; false: it is not confirmed. */
    bool (*look)(struct service *service);
    /* Let a new replica catch up, and have it take a slot. Safe to repeat after any
     * interruption. */
    bool (*change)(struct service *service, uint32_t slot, struct service_replica *next);
    /* Do the upkeep that is not a change of replicas. The view is confirmed, but not all replicas
     * need serve. */
    bool (*keep)(struct service *service);
    /* Return true if any replica answers. The call is quick if none does. */
    bool (*runs)(struct service *service);
};
extern const struct service_way service_crash_way, service_bft_way;

/* service_file.c */
bool service_read(struct service *service, const char *path);
/* [DP2] A zone with too many of the founders, or NULL. */
const char *service_crowded_zone(const struct service *service);
const struct service_place *service_place_named(const struct service *service, const char *name);

/* service.c */
/* Record the error, and return false. */
bool service_fail(struct service *service, enum kvctl_exit code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Files in NAME.service: the path; write one; when it was written, 0 if there is none. */
struct file_path service_path(const struct service *service, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
bool service_write(struct service *service, const char *name, kv_slice bytes);
uint64_t service_written_s(const struct service *service, const char *name);
/* Record the Unix time of a BFT service's last backup, or warn; return it, 0 if there is none. */
void service_record_backup(struct service *service, uint64_t created_us);
uint64_t service_backup_us(const struct service *service);
/* Wait for other commands that change this service from this machine; let them go on. */
bool service_lock(struct service *service);
void service_unlock(struct service *service);
/* Read the key of a service that is deployed, with the promise of the file. */
bool service_open(struct service *service);
bool service_write_secret(struct service *service, const char *path, const bft_secret *secret);
kv_slice service_promise(const struct service *service, char ret[SERVICE_TEXT_BYTES]);
/* When --timeout expires, counted from now. service_wait pauses briefly, and fails with the message
 * "`name` `what`" after that deadline. */
uint64_t service_deadline(const struct service *service, uint64_t otherwise_ms);
bool service_wait(struct service *service, uint64_t until_us, const char *name, const char *what);
struct service_replica service_replica_at(const struct service_place *place, uint32_t port,
                                          uint32_t id);
/* Count the replicas that serve and are not known to be Byzantine. */
uint32_t service_serving(const struct service *service);
bool service_connect(struct service *service, kv_client **ret);

/* The client file that the options name, if it is of a Byzantine kind. `ret_path` may be NULL. */
bool service_find_client_file(struct service *service, struct service_client_file *ret,
                              struct file_path *ret_path);

/* service_place.c. A script is lines that call the functions of place.sh; running it frees it, and
 * so does a failure. */
void service_say(struct kv_buffer *script, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void service_put(struct kv_buffer *script, const char *path, kv_slice bytes);
bool service_put_file(struct service *service, struct kv_buffer *script, const char *path,
                      const char *from);
/* `ret`, which may be NULL, gets its last line. */
bool service_run(struct service *service, const struct service_place *place,
                 struct kv_buffer *script, char *ret);
bool service_do(struct service *service, const struct service_place *place, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
bool service_install(struct service *service, const struct service_place *place);

/* service_certificates.c [DP7]. Without TLS these do nothing. */
/* Create the CA unless there is one, and the admin's certificate. */
bool service_make_authority(struct service *service);
/* Add a new certificate for this node to a script. `replica` is NULL for kind crash. */
bool service_certify(struct service *service, struct kv_buffer *script, uint32_t node,
                     const struct bft_replica *replica);
/* Reissue what expires soon: the admin's certificate; those of the replicas in the view. */
bool service_refresh_admin(struct service *service);
bool service_refresh_replicas(struct service *service);
/* Warn of those that expire soon; false if one is about to. */
bool service_check_certificates(struct service *service);

/* service_settings.c, for the Byzantine kinds, on a confirmed view. */
/* Look until the view has the settings in force, or shows that there are none. */
bool service_await_policy(struct service *service);
/* [bft.md, rule 41] Return true if all replicas support a version that the settings do not name. */
bool service_may_upgrade(const struct service *service);
/* Put the file's settings in force, if all replicas support settings. */
bool service_configure(struct service *service);
/* Give these the next serial number, and order them. The view is then a later one. */
bool service_order_policy(struct service *service, struct bft_policy policy);
/* Give each replica what it lacks: its monitor address, procedure files, and share of the receipt
 * key. */
bool service_equip(struct service *service);
/* Add the first two of those to the script that starts a replica. */
bool service_stock(struct service *service, struct kv_buffer *script,
                   const struct service_replica *replica);
/* Without `clients` in the file, take the key in the service's directory as the only client. With
 * `makes`, create that key if there is none. */
bool service_take_client_key(struct service *service, bool makes);

/* Return true if the clients that the service file lists are in force. Without any, and without
 * the key of the first deploy, the list stays as it is. */
bool service_has_clients(const struct service *service);

/* service_threshold.c: add replica i's share to a script; write NAME.pem. */
void service_deal(struct service *service, struct kv_buffer *script, uint32_t i);
bool service_publish_receipt_key(struct service *service);

/* service_change.c */
bool service_deploy(struct service *service);
/* Look until the view is confirmed and the replica with this id serves; 0: all do. */
bool service_await(struct service *service, uint32_t id, uint64_t until_us);
/* [bft.md, rule 21] Retire former replicas, where that can be done. */
void service_tidy(struct service *service);
/* The first spare place that is suitable and reachable. NULL is a failure. */
const struct service_place *service_find_spare(struct service *service,
                                               const struct service_replica *replica);
/* [DP3] A new replica at this place takes a slot of the view, which is confirmed. */
bool service_change(struct service *service, uint32_t slot, const struct service_place *place);

/* Commands. */
bool service_skip(struct service *service);
bool service_sign_receipt(struct service *service, const char *word, const char *prefix);
bool service_get_receipt(struct service *service, const char *word);
bool service_verify(struct service *service, const char *path);
bool service_plan(struct service *service);
bool service_status(struct service *service);
bool service_tend(struct service *service);

#endif
