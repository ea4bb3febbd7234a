/* SPDX-License-Identifier: Apache-2.0 */
/* bft_salvage: see the header.
 *
 * 1. The newest checkpoint that verifies is installed like a snapshot from a peer.
 * 2. All logs extend one chain of entries, so that one can fill the gaps of another.
 * 3. The committed entries are executed, and the state is written as a snapshot. */
#include "oracle/kvd/bft/bft_salvage.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "multicast/bft/counter/counter_sodium.h"
#include "multicast/file/file_writer.h"
#include "multicast/log/log.h"
#include "oracle/kvd/bft/bft_store.h"
#include "partition/calls/calls_modules.h"

#define COPY_BYTES (1024 * 1024)

enum { WORD_KEY, WORD_HOME, WORD_SCRATCH, WORD_DIRECTORIES };

struct salvage {
    struct bft_trust trust;
    const char *home, *scratch;
    struct replica_application store;
    struct bft_certificate from; /* certifies the store's state; index 0: the store is empty */
    struct bft *core;
    struct file_error error;
};

struct survivor {
    const char *directory;
    struct file_path log; /* a directory in the scratch one, with a link to the segments */
    struct bft *core;
    struct bft_findings findings;
};

/* The result is empty, and so names no file, if it would be too long. */
static struct file_path join(const char *directory, const char *name)
{
    struct file_path path;
    return file_path_join(&path, directory, name, NULL) == STATUS_OK ? path
                                                                     : (struct file_path){""};
}

static bool read_list(const struct salvage *salvage, const char *directory, struct bft_list *ret)
{
    struct kv_buffer bytes = {0};
    (void)file_load(NULL, join(directory, "list").text, BFT_BYTES_WANTED, &bytes, NULL);
    struct coder coder = {.rest = kv_buffer_slice(&bytes)};
    *ret = (struct bft_list){0};
    bft_code_list(&coder, ret);
    kv_buffer_close(&bytes);
    return coder_is_done(&coder) && bft_list_is_signed(&salvage->trust, ret);
}

/* ---- Checkpoints ---- */

/* CORRUPT: the original cannot be read. */
static enum status copy_file(const char *from, const char *to, struct file_error *error)
{
    struct file_writer *writer = NULL;
    int handle = -1;
    uint64_t total = 0;
    const enum status status = file_writer_new(to, FILE_WRITER_SCRATCH, &writer, error);
    if (status != STATUS_OK) {
        return status;
    }
    uint8_t *bytes = kv_alloc(COPY_BYTES);
    bool good = file_open(NULL, from, FILE_READ, &handle, error) == STATUS_OK &&
                file_size(NULL, handle, from, &total, error) == STATUS_OK;
    for (uint64_t offset = 0; good && offset < total; offset += COPY_BYTES) {
        size_t size = 0;
        good = file_read(NULL, handle, from, bytes, COPY_BYTES, offset, &size, error) == STATUS_OK;
        file_writer_put(writer, bytes, size);
    }
    kv_free(bytes);
    file_close(NULL, &handle);
    if (!good) {
        file_writer_abort(&writer, NULL);
        return STATUS_CORRUPT;
    }
    return file_writer_commit(&writer, error);
}

/* Install the checkpoint in `copy` if it is newer than the store's state. *ret has index 0 if it is
 * empty. FOREIGN: its certificate is false. */
static enum status install(struct salvage *salvage, const char *copy, struct bft_certificate *ret)
{
    const struct replica_application source = bft_store_new(/* journal */ NULL);
    const struct replica_application *store = &salvage->store;
    const struct file_path image = join(salvage->scratch, "image");
    struct kv_buffer bytes = {0};
    enum status status = source.ops->open(source.state, copy, &bytes);
    struct coder coder = {.rest = kv_buffer_slice(&bytes)};
    if (status == STATUS_OK && bytes.size > 0) {
        bft_code_certificate(&coder, ret);
        status = coder_is_done(&coder) && bft_proves_itself(&salvage->trust, ret) ? STATUS_OK
                                                                                  : STATUS_FOREIGN;
    }
    const bool is_newer = bft_supersedes(ret, &salvage->from);
    if (status == STATUS_OK && is_newer) {
        status = source.ops->dump(source.state, image.text, &(uint64_t){0});
    }
    bft_store_destroy(source);
    file_remove_tree(copy);
    if (status == STATUS_OK && is_newer) {
        status = store->ops->prepare(store->state, image.text, kv_buffer_slice(&bytes), ret->state);
    }
    if (status == STATUS_OK && is_newer) {
        salvage->from = *ret;
        status = store->ops->adopt(store->state) == STATUS_OK ? STATUS_OK : STATUS_IO;
    }
    (void)file_unlink(NULL, image.text, NULL);
    kv_buffer_close(&bytes);
    return status;
}

/* A checkpoint that proves nothing is only reported. A failure is one of this machine. */
static enum status try_checkpoint(struct salvage *salvage, const char *directory)
{
    const struct file_path original = join(directory, "data.mdb");
    const struct file_path copy = join(salvage->scratch, "copy");
    struct bft_certificate certificate = {0};
    struct file_error why = {"it is damaged, or differs from the certified state"};
    if (access(directory, F_OK) != 0) {
        return STATUS_OK;
    }
    file_remove_tree(copy.text);
    enum status status = file_make_directory(NULL, copy.text, NULL);
    if (status == STATUS_OK) {
        status = copy_file(original.text, join(copy.text, "data.mdb").text, &why);
    }
    if (status == STATUS_OK) {
        status = install(salvage, copy.text, &certificate);
    }
    if (status == STATUS_OK) {
        printf("%s: a checkpoint at entry %" PRIu64 ", of configuration epoch %u\n", directory,
               certificate.at.index, bft_epoch_of(certificate.at.term));
    } else if (status == STATUS_CORRUPT || status == STATUS_VERSION || status == STATUS_FOREIGN) {
        printf("%s: not used: %s\n", directory,
               status == STATUS_FOREIGN ? "this service has not certified it" : why.text);
    } else {
        return file_fail(&salvage->error, status, "cannot copy %s into %s: %s", directory,
                         salvage->scratch, status_text(status));
    }
    return STATUS_OK;
}

/* A replica may have set its checkpoint aside [bft.md, rule 13], or have stopped while it replaced
 * it. */
static enum status try_checkpoints(struct salvage *salvage, const char *directory)
{
    static const char *const names[] = {"state", "state.next", "state.wrong", "state.unreadable"};
    enum status status = STATUS_OK;
    struct bft_list first;
    if (salvage->from.list.epoch == 0 && read_list(salvage, directory, &first) &&
        first.epoch == 1) {
        salvage->from.list = first; /* the log may still begin at the first entry */
    }
    for (size_t i = 0; status == STATUS_OK && i < sizeof names / sizeof *names; i++) {
        status = try_checkpoint(salvage, join(directory, names[i]).text);
    }
    return status;
}

/* ---- Procedures ---- */

/* A procedure file is stored under its hash, so only one that the settings name is ever loaded. */
static enum status take_module(struct salvage *salvage, const char *path)
{
    struct kv_buffer bytes = {0};
    char name[sizeof(struct seal_text) + sizeof ".so"];
    enum status status = STATUS_OK;
    if (file_load(NULL, path, CALLS_FILE_BYTES_MAX, &bytes, NULL) == STATUS_OK) {
        const bft_digest digest =
            salvage->trust.crypto->hash(BFT_HASH_OF_MODULE, (kv_slice){0}, kv_buffer_slice(&bytes));
        snprintf(name, sizeof name, "%s.so", seal_text_of(digest.bytes).text);
        status = file_replace(NULL, join(salvage->scratch, name).text, kv_buffer_slice(&bytes),
                              &salvage->error);
    }
    kv_buffer_close(&bytes);
    return status;
}

/* [bft.md, rule 34] No certificate covers a skip, so only the operator's own record of it
 * counts. */
static enum status take_files(struct salvage *salvage, const char *directory, bool with_skips)
{
    struct dirent **entries = NULL;
    const int count = scandir(directory, &entries, NULL, NULL);
    enum status status = STATUS_OK;
    for (int i = 0; i < count; i++) {
        const char *name = entries[i]->d_name;
        const char *ending = strrchr(name, '.');
        if (status == STATUS_OK && ending != NULL && strcmp(ending, ".so") == 0) {
            status = take_module(salvage, join(directory, name).text);
        } else if (status == STATUS_OK && with_skips &&
                   strncmp(name, "skip-", strlen("skip-")) == 0) {
            status = file_replace(NULL, join(salvage->scratch, name).text, kv_slice_of_text("\n"),
                                  &salvage->error);
        }
        free(entries[i]);
    }
    free(entries);
    return status;
}

/* ---- Logs ---- */

/* The segments are read under a META of our own, because the survivor's may be damaged. */
static enum status open_log(struct salvage *salvage, struct survivor *survivor)
{
    struct log_settings settings = {.directory = survivor->log.text, .node = {1}};
    struct log_verify_result verified;
    struct file_path segments;
    if (log_owner(survivor->directory, &(kv_cluster_id){0}, &(kv_node_id){0}, NULL) ==
        STATUS_LOCKED) {
        return file_fail(&salvage->error, STATUS_LOCKED,
                         "a replica still runs in %s; stop it with 'kvctl service stop'",
                         survivor->directory);
    }
    coder_u64(&(struct coder){.rest = BFT_BYTES(salvage->trust.service)}, &settings.cluster.value);
    survivor->log = join(salvage->scratch, "log-XXXXXX");
    const bool exists = realpath(join(survivor->directory, "wal").text, segments.text) != NULL;
    if (mkdtemp(survivor->log.text) == NULL ||
        (exists && symlink(segments.text, join(survivor->log.text, "wal").text) != 0)) {
        return file_fail(&salvage->error, STATUS_IO, "%s: %m", survivor->log.text);
    }
    if (!log_mend_meta(&settings, /* fenced */ false)) {
        printf("%s: it has no readable log of this service\n", survivor->directory);
    } else if (log_verify(survivor->log.text, NULL, &verified) != STATUS_OK) {
        printf("%s: its log is damaged; reading the intact parts\n", survivor->directory);
    }
    return STATUS_OK;
}

static void on_record(void *context, const struct log_record *record)
{
    struct survivor *survivor = context;
    if (record != NULL) {
        bft_salvage_record(survivor->core, record->payload, &survivor->findings);
    }
}

/* The last round adds nothing, and so compares every log with the whole chain. */
static void read_logs(struct salvage *salvage, struct survivor *survivors, uint32_t count)
{
    const struct bft_settings settings = {salvage->trust, BFT_WINDOW_MAX, BFT_CUT_ENTRIES};
    const struct bft_certificate *from = &salvage->from;
    uint64_t commit;
    salvage->core = bft_new(&settings, &from->list, &(struct counter_view){0},
                            from->at.index > 0 ? from : NULL, (kv_instant){0});
    do {
        commit = bft_status(salvage->core).commit;
        for (uint32_t i = 0; i < count; i++) {
            survivors[i].core = salvage->core;
            log_rescue(survivors[i].log.text, on_record, &survivors[i]);
        }
    } while (bft_status(salvage->core).commit > commit);
}

static void report_logs(const struct salvage *salvage, const struct survivor *survivors,
                        uint32_t count)
{
    const struct bft_status status = bft_status(salvage->core);
    struct bft_list newest;
    for (const struct survivor *survivor = survivors; survivor < survivors + count; survivor++) {
        const struct bft_findings *found = &survivor->findings;
        if (found->highest > 0) {
            printf("%s: a log up to entry %" PRIu64 "\n", survivor->directory, found->highest);
        }
        if (found->false_index != 0) {
            printf("%s: DISAGREES: its certificate for entry %" PRIu64
                   " is forged, or names another entry than the other certificates\n",
                   survivor->directory, found->false_index);
        }
        if (found->highest > status.commit) {
            printf("%s: entries %" PRIu64 " to %" PRIu64
                   " are left out, because no commit certificate proves them, or an earlier entry "
                   "is missing; they may have been answered\n",
                   survivor->directory, status.commit + 1, found->highest);
        }
    }
    /* An epoch certificate has the next list, but the signatures of the epoch that it ends. */
    const uint32_t epoch = salvage->from.at.index > 0 ? bft_epoch_of(salvage->from.at.term) : 1;
    if (read_list(salvage, salvage->home, &newest) && newest.epoch > epoch) {
        printf("the service has reached configuration epoch %u, but the checkpoint is of epoch %u, "
               "so it rests on the keys of former replicas\n",
               newest.epoch, epoch);
    }
}

/* ---- The whole ---- */

static enum status gather(struct salvage *salvage, char **directories, uint32_t count)
{
    struct survivor *survivors = kv_alloc_zero(count, sizeof *survivors);
    enum status status = take_files(salvage, salvage->home, /* with_skips */ true);
    if (status == STATUS_OK) {
        status =
            take_files(salvage, join(salvage->home, "procedures").text, /* with_skips */ false);
    }
    for (uint32_t i = 0; status == STATUS_OK && i < count; i++) {
        survivors[i].directory = directories[i];
        status = open_log(salvage, &survivors[i]);
        if (status == STATUS_OK) {
            status = try_checkpoints(salvage, directories[i]);
        }
        if (status == STATUS_OK) {
            status = take_files(salvage, directories[i], /* with_skips */ false);
        }
    }
    if (status == STATUS_OK && salvage->from.list.epoch > 0) {
        read_logs(salvage, survivors, count);
        report_logs(salvage, survivors, count);
    }
    kv_free(survivors);
    if (status == STATUS_OK && (salvage->core == NULL || bft_status(salvage->core).commit == 0)) {
        return file_fail(&salvage->error, STATUS_CORRUPT,
                         "the directories prove no state of this service; check --cluster, add the "
                         "directory of another replica, or restore a backup");
    }
    return status;
}

static enum status write_image(struct salvage *salvage, uint64_t index)
{
    const struct replica_application *store = &salvage->store;
    (void)store->ops->freeze(store->state);
    enum status status = store->ops->write(store->state, /* certificate */ (kv_slice){0});
    if (status == STATUS_OK) {
        status = store->ops->thaw(store->checkpoints, /* written */ true);
    }
    if (status == STATUS_OK) {
        store->ops->sweep(store->checkpoints);
        status =
            store->ops->dump(store->state, join(salvage->scratch, "image").text, &(uint64_t){0});
    }
    if (status == STATUS_OK) {
        status = file_replace(NULL, join(salvage->scratch, "index").text, BFT_BYTES(index), NULL);
    }
    return status;
}

static enum status execute(struct salvage *salvage)
{
    const uint64_t commit = bft_status(salvage->core).commit;
    uint64_t index = 0;
    const enum status status =
        replica_replay(salvage->scratch, salvage->store, salvage->core, &salvage->trust,
                       &salvage->from, &index, &salvage->error);
    if (status != STATUS_OK) {
        return status;
    }
    printf("certificates prove all entries up to %" PRIu64 "\n", commit);
    if (index < commit) {
        printf("the procedure calls of entry %" PRIu64
               " and all later entries are left out, because a procedure crashes, or its file is "
               "missing from %s/procedures or does not load here\n",
               index + 1, salvage->home);
    }
    return write_image(salvage, index);
}

int bft_salvage_run(char **words, uint32_t count)
{
    struct salvage salvage = {
        .trust.crypto = bft_sodium(), .home = words[WORD_HOME], .scratch = words[WORD_SCRATCH]};
    const struct file_path state = join(salvage.scratch, "salvaged");
    if (!bft_public_key_parse(kv_slice_of_text(words[WORD_KEY]), &salvage.trust.service)) {
        fputs("salvage: the first word is no service's key; use 'kvctl salvage'\n", stderr);
        return EXIT_FAILURE;
    }
    /* An earlier run may have left these. */
    file_remove_tree(state.text);
    file_remove_tree(join(salvage.scratch, "salvaged.next").text);
    salvage.store = bft_store_new(/* journal */ NULL);
    enum status status = salvage.store.ops->open(salvage.store.state, state.text, NULL);
    if (status == STATUS_OK) {
        status = gather(&salvage, words + WORD_DIRECTORIES, count - WORD_DIRECTORIES);
    }
    if (status == STATUS_OK) {
        status = execute(&salvage);
    }
    (void)fflush(stdout);
    if (status != STATUS_OK && salvage.error.text[0] == '\0') {
        fprintf(stderr, "salvage: cannot write the state in %s: %s\n", salvage.scratch,
                status_text(status));
    } else if (status != STATUS_OK) {
        fprintf(stderr, "salvage: %s\n", salvage.error.text);
    }
    bft_store_destroy(salvage.store);
    bft_destroy(&salvage.core);
    return status == STATUS_OK ? EXIT_SUCCESS : EXIT_FAILURE;
}
