/* SPDX-License-Identifier: Apache-2.0 */
/* service_backup: see the header. A snapshot is fetched into a temporary file, and verified
 * there. */
#include "client/kvctl/service/service_backup.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/kvctl/service/service_probe.h"
#include "multicast/base/clock.h"
#include "multicast/file/file_writer.h"
#include "multicast/net/keys.h"

#define MAGIC "KVSBKUP1"

/* A replica initially has PIECE_US for a piece (1 MiB at 2 Mbit/s). The first piece is requested
 * every ASK_US, because the replica has to write it first. */
#define PIECE_US 5000000
#define ASK_US   50000

/* A backup waits this long for its first pieces, unless --timeout says otherwise. */
#define BACKUP_MS 600000

/* ---- Reading ---- */

static void code_head(struct coder *coder, struct service_backup *backup)
{
    char magic[] = MAGIC;
    coder_raw(coder, magic, strlen(MAGIC));
    coder_require(coder, strcmp(magic, MAGIC) == 0);
    coder_word(coder, backup->name, sizeof backup->name);
    coder_raw(coder, &backup->key, sizeof backup->key);
    coder_u64(coder, &backup->created_us);
    coder_u64(coder, &backup->index);
}

/* Empty if it cannot be mapped. */
static kv_slice map(int fd)
{
    struct stat about;
    const void *data = fd < 0 || fstat(fd, &about) != 0
                           ? MAP_FAILED
                           : mmap(NULL, (size_t)about.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    return data == MAP_FAILED ? (kv_slice){0} : kv_slice_of(data, (size_t)about.st_size);
}

void service_backup_close(struct service_backup *backup)
{
    if (backup->mapped.size > 0) {
        munmap((void *)backup->mapped.data, backup->mapped.size);
    }
    backup->mapped = (kv_slice){0};
}

bool service_is_backup(const char *path)
{
    char magic[sizeof MAGIC] = "";
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const bool is = fd >= 0 && pread(fd, magic, strlen(MAGIC), 0) > 0 && strcmp(magic, MAGIC) == 0;
    file_close(NULL, &fd);
    return is;
}

const char *service_backup_open(const char *path, struct service_backup *ret)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    *ret = (struct service_backup){.mapped = map(fd)};
    if (fd < 0) {
        return strerror(errno);
    }
    file_close(NULL, &fd);
    struct coder coder = {.rest = ret->mapped};
    bft_signature signature;
    code_head(&coder, ret);
    const kv_slice image = coder_take(&coder, coder.rest.size - sizeof signature);
    coder_raw(&coder, &signature, sizeof signature);
    if (coder.failed) {
        return "it is not a backup of a BFT service";
    }
    const kv_slice all = {ret->mapped.data, ret->mapped.size - sizeof signature};
    const bft_digest digest = bft_sodium()->hash(BFT_HASH_OF_BACKUP, all, (kv_slice){0});
    if (!bft_sodium()->verify(&ret->key, digest, &signature) ||
        !bft_image_open(image, NULL, &ret->image)) {
        return "it is damaged or incomplete: its signature does not match";
    }
    return NULL;
}

/* ---- Fetching ---- */

struct fetch {
    struct service_probe probe;
    uint64_t after;    /* an index that was confirmed when the backup began */
    uint64_t piece_us; /* the timeout for a piece, which grows with each round */
    int fd;
    struct bft_certificate certificate;
    uint64_t total;
    enum status status; /* the status of the temporary file */
    struct file_error error;
};

static bool take_first(const struct service *service, struct fetch *fetch,
                       const struct bft_piece *piece)
{
    struct coder coder = {.rest = piece->certificate};
    fetch->certificate = (struct bft_certificate){0};
    bft_code_certificate(&coder, &fetch->certificate);
    fetch->total = piece->total;
    return coder_is_done(&coder) && piece->total <= fetch->certificate.state.bytes &&
           bft_certifies(&fetch->probe.verifier.trust, &service->list, &fetch->certificate,
                         fetch->after);
}

/* Only whole pieces count, so that a Byzantine replica cannot hold the backup up for ever. */
static bool hear_piece(const struct service *service, struct fetch *fetch, const char *address,
                       uint64_t offset)
{
    const struct bft_piece *piece = &fetch->probe.heard.piece;
    const struct bft_message ask = {
        .kind = BFT_IMAGE,
        .piece = {.index = offset == 0 ? 0 : fetch->certificate.at.index,
                  .offset = offset,
                  .total = fetch->after + 1}};
    const uint64_t until_us = kv_now_us() + fetch->piece_us;
    for (uint64_t pause_us = offset == 0 ? ASK_US : fetch->piece_us;
         kv_now_us() < until_us && !kvctl_interrupted(); pause_us += ASK_US) {
        const uint64_t again_us = kv_now_us() + pause_us;
        service_probe_send_to(&fetch->probe, address, &ask);
        while (service_probe_hear(&fetch->probe, again_us)) {
            const uint64_t left = piece->total - offset;
            if (fetch->probe.heard.kind == BFT_PIECE &&
                service_probe_is_from(&fetch->probe, address) && piece->offset == offset) {
                return piece->total > offset &&
                       piece->bytes.size == (left < BFT_BYTES_WANTED ? left : BFT_BYTES_WANTED) &&
                       (offset == 0 ? take_first(service, fetch, piece)
                                    : piece->total == fetch->total);
            }
        }
    }
    return false;
}

/* True: ret->mapped is a snapshot with the certified state. */
static bool fetch_from(struct service *service, struct fetch *fetch,
                       const struct service_replica *replica, struct service_backup *ret)
{
    const kv_slice *bytes = &fetch->probe.heard.piece.bytes;
    fetch->total = 1;
    for (uint64_t offset = 0; offset < fetch->total; offset += bytes->size) {
        if (fetch->status != STATUS_OK || !hear_piece(service, fetch, replica->address, offset)) {
            return false;
        }
        fetch->status = file_write_all(NULL, fetch->fd, service->home.text, bytes->data,
                                       bytes->size, offset, &fetch->error);
    }
    if (fetch->status != STATUS_OK || ftruncate(fetch->fd, (off_t)fetch->total) != 0) {
        return false;
    }
    ret->mapped = map(fetch->fd);
    ret->index = fetch->certificate.at.index;
    if (bft_image_open(ret->mapped, &fetch->certificate.state, &ret->image)) {
        return true;
    }
    kvctl_warn(service->options,
               "the snapshot from %s differs from the certified state; asking another replica",
               replica->name);
    service_backup_close(ret);
    return false;
}

static bool fetch_any(struct service *service, struct fetch *fetch, struct service_backup *ret)
{
    const uint64_t until_us = service_deadline(service, BACKUP_MS);
    do {
        fetch->piece_us += PIECE_US;
        for (uint32_t i = 0; i < service->view.count; i++) {
            const struct service_replica *replica = &service->view.replicas[i];
            if (replica->serves && fetch_from(service, fetch, replica, ret)) {
                return true;
            }
        }
        if (fetch->status != STATUS_OK) {
            return service_fail(service, KVCTL_EXIT_FAILURE, "a temporary file in %s",
                                fetch->error.text);
        }
    } while (service_wait(service, until_us, service->name, "has given no verified snapshot") &&
             service->way->look(service)); /* The replicas may have changed. */
    return false;
}

/* ---- Writing ---- */

static void print_summary(const struct service *service, const char *path,
                          const struct service_backup *backup)
{
    const struct kvctl_options *options = service->options;
    struct stat file, out;
    const bool piped =
        strcmp(path, "-") == 0 || (stat(path, &file) == 0 && fstat(STDOUT_FILENO, &out) == 0 &&
                                   file.st_dev == out.st_dev && file.st_ino == out.st_ino);
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(
            piped ? stderr : stdout,
            json_pack("{so ss si sI sI sI}", "file",
                      format_bytes_json(KVCTL_ENCODING_UTF8, kv_bytes_of(path, strlen(path))),
                      "cluster", backup->name, "partitions", 1, "index", (json_int_t)backup->index,
                      "created_us", (json_int_t)backup->created_us, "bytes",
                      (json_int_t)backup->mapped.size));
    } else if (!kvctl_given(options, KVCTL_OPTION_QUIET)) {
        fprintf(piped ? stderr : stdout,
                "%s: service %s, verified at index %" PRIu64 ", %zu bytes\n", path, backup->name,
                backup->index, backup->mapped.size);
    }
}

static bool write_signed(struct service *service, struct service_backup *backup,
                         struct file_writer **writer)
{
    struct kv_buffer head = {0};
    struct file_error error;
    code_head(CODER_TO(&head), backup);
    const bft_signature signature = bft_sodium()->sign(
        &service->secret,
        bft_sodium()->hash(BFT_HASH_OF_BACKUP, kv_buffer_slice(&head), backup->mapped));
    file_writer_put(*writer, head.data, head.size);
    file_writer_put(*writer, backup->mapped.data, backup->mapped.size);
    file_writer_put(*writer, &signature, sizeof signature);
    kv_buffer_close(&head);
    if (file_writer_commit(writer, &error) != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", error.text);
    }
    return true;
}

/* [bft.md, rule 23] Ordering the current settings again makes the replicas certify a checkpoint. */
static bool order_checkpoint(struct service *service, uint64_t *ret_after)
{
    const struct service_view *view = &service->view;
    if (!service_refresh_admin(service) || !service->way->look(service) ||
        !service_await_policy(service)) {
        return false;
    }
    *ret_after = view->index;
    if (view->policy.serial == 0 || view->suspended) {
        return service_fail(service, KVCTL_EXIT_CONDITION,
                            "%s has not confirmed its settings; run 'kvctl service deploy'",
                            service->name);
    }
    return service_order_policy(service, view->policy);
}

bool service_backup_write(struct service *service, const char *path)
{
    struct service_backup backup = {.key = service->secret.key, .created_us = kv_unix_us()};
    struct file_path temporary = service_path(service, "snapshot-XXXXXX");
    struct file_writer *writer = NULL;
    struct fetch fetch = {.fd = -1};
    memcpy(backup.name, service->name, sizeof backup.name);
    if (service->kind == SERVICE_CRASH) {
        return service_fail(service, KVCTL_EXIT_USAGE,
                            "with kind crash, use 'kvctl --cluster %s backup'",
                            service->client_file.text);
    }
    if (strcmp(path, "-") == 0 && isatty(STDOUT_FILENO) == 1) {
        return service_fail(service, KVCTL_EXIT_USAGE, "stdout is a terminal; redirect it");
    }
    if (file_writer_new(path, FILE_WRITER_SECRET, &writer, &fetch.error) != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", fetch.error.text);
    }
    bool good = order_checkpoint(service, &fetch.after);
    service_unlock(service); /* a long transfer must not hold up the repair of a replica */
    if (good) {
        fetch.fd = mkostemp(temporary.text, O_CLOEXEC);
        if (fetch.fd < 0 || unlink(temporary.text) != 0) {
            good = service_fail(service, KVCTL_EXIT_FAILURE, "%s: %m", temporary.text);
        }
    }
    good = good && service_probe_as_operator(service, &fetch.probe) &&
           fetch_any(service, &fetch, &backup) && write_signed(service, &backup, &writer);
    if (good) {
        service_record_backup(service, backup.created_us);
        print_summary(service, path, &backup);
    }
    file_writer_abort(&writer, NULL);
    service_probe_close(&fetch.probe);
    service_backup_close(&backup);
    file_close(NULL, &fetch.fd);
    return good;
}

bool service_backup_sign(struct service *service, const char *image, uint64_t index,
                         const char *path)
{
    int fd = open(image, O_RDONLY | O_CLOEXEC);
    struct service_backup backup = {
        .mapped = map(fd), .key = service->secret.key, .created_us = kv_unix_us(), .index = index};
    struct file_writer *writer = NULL;
    struct file_error error;
    bool good;
    file_close(NULL, &fd);
    memcpy(backup.name, service->name, sizeof backup.name);
    if (!bft_image_open(backup.mapped, NULL, &backup.image)) {
        good = service_fail(service, KVCTL_EXIT_FAILURE, "%s is not a readable snapshot", image);
    } else if (file_writer_new(path, FILE_WRITER_SECRET, &writer, &error) != STATUS_OK) {
        good = service_fail(service, KVCTL_EXIT_FAILURE, "%s", error.text);
    } else {
        good = write_signed(service, &backup, &writer);
    }
    service_backup_close(&backup);
    return good;
}

/* ---- By the client file ---- */

bool service_open_by_client_file(struct service *service)
{
    struct service_client_file client_file;
    if (!service_find_client_file(service, &client_file, &service->client_file)) {
        return false;
    }
    const char *path = service->client_file.text;
    memcpy(service->name, client_file.name, sizeof client_file.name);
    memcpy(service->endpoints, client_file.endpoints, sizeof client_file.endpoints);
    snprintf(service->home.text, sizeof service->home.text, "%.*s%s.service",
             (int)(basename(path) - path), path, client_file.name);
    service->kind = SERVICE_PROCESS; /* a backup is the same for both Byzantine kinds */
    service->way = &service_bft_way;
    service->secure = client_file.identity[0] != '\0';
    const struct file_path key = service_path(service, "service.key");
    const char *why = service_secret_read(key.text, &service->secret);
    if (why == NULL && !BFT_SAME(service->secret.key, client_file.key)) {
        why = "it is the key of another service";
    }
    if (why != NULL) {
        return service_fail(service, KVCTL_EXIT_AUTH,
                            "%s: %s; only its operator can back up a BFT service, with "
                            "%s.service beside the client file",
                            key.text, why, client_file.name);
    }
    return true;
}

bool service_is_named(const struct kvctl_options *options)
{
    struct service *service = kv_alloc_zero(1, sizeof *service);
    struct service_client_file client_file;
    service->options = options;
    const bool named = service_find_client_file(service, &client_file, NULL);
    kv_free(service);
    return named;
}

enum kvctl_exit service_backup_by_client_file(const struct kvctl_options *options, const char *path)
{
    struct service *service = kv_alloc_zero(1, sizeof *service);
    service->options = options;
    service->lock = -1;
    kvctl_catch_signals();
    const enum kvctl_exit code =
        service_open_by_client_file(service) && service_lock(service) &&
                service_backup_write(service, path)
            ? KVCTL_EXIT_OK
            : kvctl_fail(options, service->code, "backup: %s", service->error);
    service_unlock(service);
    kv_free(service);
    return kvctl_flush(options, code);
}
