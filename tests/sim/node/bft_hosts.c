/* SPDX-License-Identifier: Apache-2.0 */
/* bft_hosts: the real `kvd member` and kvcounter on simulated machines, and the checks of bft.h. */
/* Tests BR1 to BR6 of replica.h, because the real replica asserts them. */
#include <sodium.h>
#include <sysexits.h>
#include <time.h>
#include <xxhash.h>

#include "multicast/bft/counter/counter_file.h"
#include "multicast/bft/counter/counter_program.h"
#include "multicast/bft/counter/counter_sodium.h"
#include "multicast/bft/replica/replica_internal.h"
#include "multicast/bft/core/bft_check.h"
#include "multicast/bft/core/bft_internal.h"
#include "multicast/net/keys.h"
#include "oracle/kvd/kvd.h"
#include "partition/store/store_lmdb.h"
#include "tests/sim/node/bft.h"
#include "tests/sim/node/procedures.h"

#define COUNTER_DIRECTORY "counter"
#define COUNTER_FILE      COUNTER_DIRECTORY "/state"
#define COUNTER_SOCKET    COUNTER_DIRECTORY "/socket"

#define RESTART_US_MAX    (2 * OS_SECOND)

/* A rollback by one change is repaired, and one by two is refused [bft.md, rules 15, 16]. */
#define COPIES 2

/* A slow transfer outlasts the time for which one request makes the peers keep their entries. */
#define SLOW_US_MIN (12 * OS_SECOND)
#define SLOW_US_MAX (18 * OS_SECOND)

/* A late copy may outlast the answers that a replica keeps. */
#define LATE_US_MAX (3 * OS_SECOND)

static struct bft_host {
    uint32_t first_epoch;            /* the epoch of the host's initial list */
    struct os_process *counter;      /* NULL: it does not run */
    uint64_t counter_start_at;       /* not before */
    uint64_t counter_disk_errors;    /* before the counter's start */
    uint64_t saved_index;            /* index of the replica's newest checkpoint */
    uint64_t damaged_index;          /* index of the last checkpoint that the operator damaged */
    bool lost_counter;               /* since the replica's start */
    struct counter_view released;    /* with the last attestation that has left the counter */
    struct kv_buffer copies[COPIES]; /* the counter's file before its last changes */
    struct kv_buffer current;        /* the file that a rollback has replaced; empty: none has */
    bool is_slow;
    uint32_t snapshots;
    uint64_t verified_at;  /* when the current snapshot counts as verified; 0: there is none */
    struct kv_buffer late; /* a packet that will arrive again; empty: none will */
    uint64_t late_at, late_route;
} bft_hosts[WORLD_HOSTS];

static uint32_t window, cut_entries;

/* The head of each entry that any replica has executed, from index 1. */
static struct kv_buffer heads;

static struct bft_host *bft_host_of(const struct host *host)
{
    return &bft_hosts[host - world.hosts];
}

/* ---- Cryptography ---- */

OS_WRAP(randombytes_buf, void, (void *const ret, const size_t size), (ret, size))
{
    for (size_t i = 0; i < size; i++) {
        ((uint8_t *)ret)[i] = (uint8_t)os_jitter(0, UINT8_MAX);
    }
}

OS_WRAP(crypto_sign_keypair, int, (unsigned char *ret_key, unsigned char *ret_secret),
        (ret_key, ret_secret))
{
    bft_secret secret;
    randombytes_buf(&secret, sizeof secret);
    memcpy(ret_key, &secret.key, sizeof secret.key);
    memcpy(ret_secret, &secret, sizeof secret);
    return 0;
}

/* Nobody forges here, and Ed25519 would take most of a run's time. */
static bft_signature signature_of(const uint8_t *key, const uint8_t *text, size_t size)
{
    const XXH128_hash_t hash =
        XXH3_128bits_withSeed(text, size, XXH3_64bits(key, sizeof(bft_public_key)));
    bft_signature signature = {{0}};
    memcpy(signature.bytes, &hash, sizeof hash);
    return signature;
}

OS_WRAP(crypto_sign_detached, int,
        (unsigned char *ret, unsigned long long *ret_size, const unsigned char *text,
         unsigned long long size, const unsigned char *secret),
        (ret, ret_size, text, size, secret))
{
    const bft_signature signature = signature_of(secret + offsetof(bft_secret, key), text, size);
    if (ret_size != NULL) {
        *ret_size = sizeof signature;
    }
    memcpy(ret, &signature, sizeof signature);
    return 0;
}

OS_WRAP(crypto_sign_verify_detached, int,
        (const unsigned char *shown, const unsigned char *text, unsigned long long size,
         const unsigned char *key),
        (shown, text, size, key))
{
    const bft_signature signature = signature_of(key, text, size);
    return memcmp(shown, &signature, sizeof signature) == 0 ? 0 : -1;
}

/* ---- Inside of the replica ---- */

/* A run would never reach the product's intervals. */
OS_WRAP(bft_new, struct bft *,
        (const struct bft_settings *settings, const struct bft_list *list,
         const struct counter_view *counter, const struct bft_certificate *saved, kv_instant now),
        (settings, list, counter, saved, now))
{
    const struct bft_settings small = {settings->trust, window, cut_entries};
    return __real_bft_new(&small, list, counter, saved, now);
}

/* [bft.md, rule 7] Copies of packets that the others have executed would flood them. */
OS_WRAP(replica_step, bool, (struct replica * replica, struct bft_event event), (replica, event))
{
    if (event.kind == BFT_EVENT_SAVED && replica->request_count > 0 &&
        event.certificate->at.index > bft_status(replica->core).commit) {
        os_fail("forwarding", "a replica keeps its packets although it skips entries");
    }
    if (event.kind == BFT_EVENT_STATE || event.kind == BFT_EVENT_SAVED) {
        bft_check(replica->core); /* Hashing the log is too slow for each step. */
    }
    return __real_replica_step(replica, event);
}

OS_WRAP(replica_send, void,
        (struct replica * replica, uint32_t to, const struct bft_message *message),
        (replica, to, message))
{
    if (message->kind == BFT_REQUEST && bft_status(replica->core).certified > replica->executed) {
        os_fail("forwarding", "a replica that is behind a checkpoint forwards a packet");
    }
    __real_replica_send(replica, to, message);
}

OS_WRAP(log_open, enum status,
        (const struct log_settings *settings, struct log **ret, struct file_error *error),
        (settings, ret, error))
{
    struct log_settings small = *settings;
    if (world.bft) {
        small.segment_bytes = world.segment_bytes;
    }
    return __real_log_open(&small, ret, error);
}

/* Damaged bytes could crash LMDB, so the store only reports them. */
OS_WRAP(store_lmdb_open, enum status,
        (const struct store_lmdb_options *options, struct store_lmdb **ret), (options, ret))
{
    struct host *host = hosts_own();
    if (host == NULL || host->checkpoint != HOST_DAMAGED) {
        return __real_store_lmdb_open(options, ret);
    }
    host->checkpoint = HOST_REBUILDING;
    bft_host_of(host)->damaged_index = bft_host_of(host)->saved_index;
    return STATUS_CORRUPT;
}

void bft_host_slow_down(const struct host *host)
{
    bft_host_of(host)->is_slow = true;
}

uint32_t bft_host_snapshots(const struct host *host)
{
    return bft_host_of(host)->snapshots;
}

static bool is_still_verifying(struct bft_host *bft, const struct replica *replica)
{
    if (replica->job != REPLICA_JOB_PREPARE) {
        bft->verified_at = 0;
    } else if (bft->verified_at == 0 && (bft->is_slow || os_one_in(8))) {
        bft->verified_at = os.now + os_between(SLOW_US_MIN, SLOW_US_MAX);
        os_count(COUNT_BFT_SLOW_TRANSFERS);
    } else if (bft->verified_at == 0) {
        bft->verified_at = os.now;
    }
    return os.now < bft->verified_at;
}

OS_WRAP(replica_on_request, void, (struct replica * replica, const struct bft_message *message),
        (replica, message))
{
    struct bft_host *bft = bft_host_of(hosts_own());
    if (bft->late.size == 0) {
        kv_buffer_append(&bft->late, message->request.packet.data, message->request.packet.size);
        bft->late_at = os.now + os_spread(10 * OS_MS, LATE_US_MAX);
        bft->late_route = message->request.passed || os_one_in(4) ? 0 : replica->sender;
    }
    __real_replica_on_request(replica, message);
}

OS_WRAP(replica_receive, bool, (struct replica * replica), (replica))
{
    struct bft_host *bft = bft_host_of(hosts_own());
    if (bft->late.size > 0 && os.now >= bft->late_at) {
        const struct bft_request request = {
            .to_all = true, .passed = bft->late_route == 0, .packet = kv_buffer_slice(&bft->late)};
        replica->sender = bft->late_route;
        __real_replica_on_request(replica,
                                  &(struct bft_message){.kind = BFT_REQUEST, .request = request});
        kv_buffer_clear(&bft->late);
    }
    return __real_replica_receive(replica);
}

OS_WRAP(replica_answer_again, bool, (struct replica * replica, kv_slice packet, uint64_t route),
        (replica, packet, route))
{
    const bool is_handled = __real_replica_answer_again(replica, packet, route);
    if (is_handled) {
        os_count(COUNT_BFT_COPIES);
    }
    return is_handled;
}

OS_WRAP(replica_disk_iterate, void, (struct replica * replica), (replica))
{
    if (!is_still_verifying(bft_host_of(hosts_own()), replica)) {
        __real_replica_disk_iterate(replica);
    }
    bft_host_of(hosts_own())->saved_index = replica->saved.at.index;
}

OS_WRAP(replica_execute, void, (struct replica * replica, const struct bft_entry *entry),
        (replica, entry))
{
    const uint64_t index = entry->block.index;
    if (heads.size / sizeof entry->head == index - 1) {
        kv_buffer_append(&heads, &entry->head, sizeof entry->head);
    }
    if (heads.size / sizeof entry->head < index ||
        memcmp(heads.data + (index - 1) * sizeof entry->head, &entry->head, sizeof entry->head) !=
            0) {
        os_fail("agreement", "%s executes another entry %" PRIu64 " than its peers", os.self->name,
                index);
    }
    __real_replica_execute(replica, entry);
}

static bool is_behind(const struct counter_view *view, const struct counter_view *other)
{
    const struct bft_position *last = &view->last.mark;
    const struct bft_position *other_last = &other->last.mark;
    return view->promised < other->promised || last->term < other_last->term ||
           (last->term == other_last->term && last->index < other_last->index);
}

static void check_recovered(const struct bft_host *bft, const struct bft *core)
{
    const struct bft_position last = core->counter.last.mark;
    const uint32_t epoch = core->epoch.list.epoch;
    if (is_behind(&core->counter, &bft->released)) {
        os_fail("counter", "%s serves with a counter that has forgotten an attestation",
                os.self->name);
    }
    /* The log need not have the entries that a damaged checkpoint covered [bft.md, rule 13]. */
    if (bft_epoch_of(last.term) == epoch && bft_reach(core, last) == BFT_REACH_LACKING &&
        bft_descend(core, last, bft->damaged_index).index > bft->damaged_index) {
        os_fail("durable", "%s has attested entry %" PRIu64 ", which its log lacks", os.self->name,
                last.index);
    }
    if (!BFT_SAME(core->evidence.tip.mark, last)) {
        os_fail("durable", "%s has no evidence for its attestation of entry %" PRIu64,
                os.self->name, last.index);
    }
    if (epoch > bft->first_epoch && bft_link_of(core, epoch - 1) == NULL) {
        os_fail("durable", "%s is in epoch %u without the epoch certificate", os.self->name, epoch);
    }
}

OS_WRAP(replica_recover, enum status,
        (struct replica * replica, const struct counter_view *counter), (replica, counter))
{
    struct bft_host *bft = bft_host_of(hosts_own());
    const enum status status = __real_replica_recover(replica, counter);
    if (status == STATUS_OK) {
        check_recovered(bft, replica->core);
        if (bft->current.size > 0) {
            os_count(COUNT_BFT_ROLLBACK_REPAIRED);
        }
        kv_buffer_clear(&bft->current);
    }
    return status;
}

/* ---- Inside of the counter ---- */

static void copy_counter_file(const struct host *host, struct kv_buffer *ret)
{
    const struct disk_file *file = disk_find(host->machine->disk, COUNTER_FILE);
    kv_buffer_clear(ret);
    kv_buffer_append(ret, file->data, file->size);
}

OS_WRAP(counter_file_serve, enum status,
        (struct counter_file * file, kv_slice request, struct kv_buffer *ret,
         struct file_error *error),
        (file, request, ret, error))
{
    struct bft_host *bft = bft_host_of(hosts_own());
    const uint64_t writes = file->writes;
    struct kv_buffer before = {0};
    copy_counter_file(hosts_own(), &before);
    const enum status status = __real_counter_file_serve(file, request, ret, error);
    if (status != STATUS_OK || file->writes == writes) {
        kv_buffer_close(&before);
        return status;
    }
    kv_buffer_close(&bft->copies[COPIES - 1]);
    memmove(&bft->copies[1], &bft->copies[0], (COPIES - 1) * sizeof before);
    bft->copies[0] = before;
    if (is_behind(&bft->released, &file->counter.view)) {
        bft->released = file->counter.view;
    }
    return status;
}

/* ---- The service manager ---- */

static void on_replica_line(struct os_process *process, const char *line)
{
    struct host *host = process->owner;
    if (host->checkpoint == HOST_REBUILDING && strstr(line, "and rebuilding it") != NULL) {
        host->checkpoint = HOST_SOUND;
        os_count(COUNT_BFT_REBUILT);
        return;
    }
    if (strstr(line, "have ended this replica twice") != NULL) {
        world_finish_after_kills(host, line);
    }
    if (strstr(line, "ALARM") != NULL) {
        os_fail("alarm", "%s: %s", process->name, line);
    }
    /* The replica would ask another one, which would hide a bug. */
    if (strstr(line, "differs from the certified state") != NULL) {
        os_fail("transfer", "%s: %s", process->name, line);
    }
    if (strstr(line, "installed the snapshot") != NULL) {
        os_count(COUNT_BFT_SNAPSHOTS);
        bft_host_of(host)->snapshots++;
    }
    if (strstr(line, "repeated that request") != NULL) {
        os_count(COUNT_BFT_REPEATED);
    }
}

static bool has_reason_to_exit(const struct host *host, const struct os_process *process)
{
    switch (process->exit_status) {
    case OS_KILLED:
        return true;
    case EX_OK:
        return process->told_to_stop;
    case EX_IOERR:
        return host->machine->disk->errors > host->disk_errors;
    case EX_UNAVAILABLE:
        return bft_host_of(host)->lost_counter || process->told_to_stop;
    case EX_DATAERR:
        return bft_host_of(host)->current.size > 0;
    default:
        return false;
    }
}

static void on_replica_exit(struct os_process *process)
{
    struct host *host = process->owner;
    struct bft_host *bft = bft_host_of(host);
    if (!has_reason_to_exit(host, process)) {
        hosts_fail_exit(process);
    }
    os_say("%s exits with %d", process->name, process->exit_status);
    if (process->exit_status == EX_DATAERR) {
        os_count(COUNT_BFT_ROLLBACK_REFUSED);
        bft_kill_counter(host);
        disk_put_bytes(host->machine->disk, COUNTER_FILE, kv_buffer_slice(&bft->current));
        kv_buffer_clear(&bft->current);
    }
    host->kvd = NULL;
    host->start_at = os.now + os_spread(10 * OS_MS, RESTART_US_MAX);
    hosts_look();
}

void bft_host_start(struct host *host)
{
    const struct world_text line =
        world_format("kvd member " WORLD_DATA " %s " COUNTER_SOCKET " %s", host_address(host).of,
                     world.secure ? WORLD_KEY : "");
    host->machine->off = false;
    host->disk_errors = host->machine->disk->errors;
    host->kvd = os_exec(host->machine, world_format("replica %u", (unsigned)host->node).of,
                        kvd_main, line.of);
    host->starts++;
    host->kvd->owner = host;
    host->kvd->on_line = on_replica_line;
    host->kvd->on_exit = on_replica_exit;
    bft_host_of(host)->lost_counter = false;
    bft_host_of(host)->late_route = 0; /* the new process has other links */
    os_wake(bft_hosts, os.now);
}

static void on_counter_exit(struct os_process *process)
{
    const struct host *host = process->owner;
    struct bft_host *bft = bft_host_of(host);
    const bool disk_failed =
        process->exit_status == EX_IOERR && host->machine->disk->errors > bft->counter_disk_errors;
    if (process->exit_status != OS_KILLED && !disk_failed) {
        hosts_fail_exit(process);
    }
    bft->counter = NULL;
    bft->lost_counter = true;
    bft->counter_start_at = os.now + os_spread(10 * OS_MS, RESTART_US_MAX);
    os_wake(bft_hosts, os.now);
}

static void start_counter(struct host *host)
{
    struct bft_host *bft = bft_host_of(host);
    bft->counter_disk_errors = host->machine->disk->errors;
    bft->counter = os_exec(host->machine, world_format("counter %u", (unsigned)host->node).of,
                           counter_program_main, "kvcounter run " COUNTER_FILE " " COUNTER_SOCKET);
    bft->counter->owner = host;
    bft->counter->on_exit = on_counter_exit;
}

static int manage_counters(void *unused)
{
    (void)unused;
    for (;;) {
        uint64_t next = OS_NEVER;
        EACH_HOST(host)
        {
            const struct bft_host *bft = bft_host_of(host);
            if (!host->wanted || host->machine->off || bft->counter != NULL) {
                continue;
            }
            if (bft->counter_start_at <= os.now) {
                start_counter(host);
            } else if (bft->counter_start_at < next) {
                next = bft->counter_start_at;
            }
        }
        (void)os_wait(bft_hosts, next);
    }
    return 0;
}

void bft_hosts_begin(void)
{
    window = os_one_in(2) ? BFT_WINDOW_MAX : (uint32_t)os_between(2, 8);
    cut_entries = (uint32_t)os_spread(8, 256);
    os_say("a window of %u entries, checkpoints after %u", window, cut_entries);
    hosts_begin();
    EACH_HOST(host)
    {
        host->machine->disk->on_durable = NULL; /* that check reads the records of Raft */
    }
    (void)os_spawn(&world.machines[0], "manager", manage_counters, NULL);
}

/* ---- The operator's access ---- */

static const struct disk_file *module_file(void)
{
    return disk_find(world.hosts[0].machine->disk, PROCEDURES_DIRECTORY "/" PROCEDURES_FILE ".so");
}

bft_digest bft_module_digest(void)
{
    const struct disk_file *file = module_file();
    return bft_sodium()->hash(BFT_HASH_OF_MODULE, (kv_slice){0},
                              kv_slice_of(file->data, file->size));
}

static void certify(const struct host *host, const struct bft_replica *replica)
{
    struct keys_who who;
    world_certify(host->machine, host->node, NULL);
    memcpy(&who, disk_find(host->machine->disk, WORLD_KEY)->data, sizeof who);
    bft_uri_format(replica->epoch, &replica->key, who.uri);
    disk_put_bytes(host->machine->disk, WORLD_KEY, BFT_BYTES(who));
}

struct bft_replica bft_host_prepare(struct host *host, bft_public_key service, uint32_t epoch)
{
    static const struct disk_file directory = {.is_directory = true};
    struct disk *disk = host->machine->disk;
    struct bft_replica replica = {.epoch = epoch, .born_s = (uint64_t)time(NULL)};
    host->node = (uint16_t)host->machine->number;
    disk_put(disk, COUNTER_DIRECTORY, &directory);
    disk_put(disk, WORLD_DATA, &directory);
    disk_put(disk,
             world_format(WORLD_DATA "/%s.so", seal_text_of(bft_module_digest().bytes).text).of,
             module_file());
    struct os_process *init = os_exec(
        host->machine, "kvcounter", counter_program_main,
        world_format("kvcounter init " COUNTER_FILE " %s", seal_text_of(service.bytes).text).of);
    if (os_join(init) != EX_OK ||
        !bft_public_key_parse(kv_slice_of(init->output.data, init->output.size - 1),
                              &replica.key)) {
        hosts_fail_exit(init);
    }
    (void)snprintf(replica.place, sizeof replica.place, "host%u", (unsigned)host->node);
    (void)snprintf(replica.address, sizeof replica.address, "%.32s", host_address(host).of);
    if (world.secure) {
        certify(host, &replica);
    }
    return replica;
}

void bft_host_enable(struct host *host, struct bft_list list)
{
    struct kv_buffer bytes = {0};
    bft_code_list(CODER_TO(&bytes), &list);
    disk_put_bytes(host->machine->disk, WORLD_DATA "/list", kv_buffer_slice(&bytes));
    kv_buffer_close(&bytes);
    bft_host_of(host)->first_epoch = list.epoch;
    host_enable(host);
}

/* ---- Faults ---- */

void bft_kill_counter(struct host *host)
{
    struct os_process *counter = bft_host_of(host)->counter;
    if (counter != NULL) {
        os_exit(counter, OS_KILLED);
    }
}

void bft_roll_back_counter(struct host *host)
{
    struct bft_host *bft = bft_host_of(host);
    const struct kv_buffer *copy = &bft->copies[os_one_in(4) ? COPIES - 1 : 0];
    if (copy->size > 0 && bft->current.size == 0) {
        host_kill(host);
        bft_kill_counter(host);
        copy_counter_file(host, &bft->current);
        disk_put_bytes(host->machine->disk, COUNTER_FILE, kv_buffer_slice(copy));
    }
}
