/* SPDX-License-Identifier: Apache-2.0 */
/* backup_chain: the reading; see the header. The runs of all files are in memory, and a byte is
 * looked for from the newest file down. */
#include "partition/backup/backup_chain.h"

#include <endian.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#define WALK_BYTES ((size_t)256 * 1024)

/* No sum of two sizes below it overflows. */
#define BYTES_MAX (UINT64_C(1) << 60)

struct run {
    uint64_t begin, bytes; /* in what the file stands for */
    uint64_t from;         /* in the file itself, or in what its parent stands for */
    bool own;
};

struct backup_chain {
    uint32_t count;
    struct link {
        struct backup_source source;
        uint64_t bytes;         /* that it stands for */
        uint64_t parent_digest; /* as it stands in files */
        struct kv_buffer runs;
    } links[BACKUP_CHAIN_FILES_MAX]; /* the newest first */
};

static enum status damaged(const struct link *link, const char *why, struct file_error *error)
{
    return file_fail(error, STATUS_CORRUPT, "%s is damaged: %s", link->source.path.text, why);
}

bool backup_is_increment(const char *path, const struct backup_key *key)
{
    struct backup_source source;
    uint64_t magic = 0;
    const bool read = backup_source_open(&source, path, key, NULL) == STATUS_OK &&
                      backup_source_read(&source, 0, &magic, sizeof magic, NULL) == STATUS_OK;
    backup_source_close(&source);
    return read && le64toh(magic) == BACKUP_INCREMENT_MAGIC;
}

bool backup_needs_expanding(const char *path)
{
    return backup_is_encrypted(path) || backup_is_increment(path, /* key */ NULL);
}

static void add_run(struct link *link, struct run run)
{
    run.begin = link->bytes;
    link->bytes += run.bytes;
    kv_buffer_append(&link->runs, &run, sizeof run);
}

/* With `front` only the first one, if the file has its bytes. */
static enum status read_runs(struct link *link, uint64_t at, bool front, struct file_error *error)
{
    const uint64_t file_bytes = link->source.bytes;
    for (;;) {
        uint64_t words[2] = {0};
        const enum status status =
            backup_source_read(&link->source, at, words, sizeof words, error);
        if (status != STATUS_OK) {
            return status;
        }
        at += sizeof words;
        const bool own = le64toh(words[1]) == BACKUP_RUN_OWN;
        const struct run run = {
            .bytes = le64toh(words[0]), .from = own ? at : le64toh(words[1]), .own = own};
        if (run.bytes == 0 && run.from == 0 && at == file_bytes) {
            return STATUS_OK;
        }
        if (run.bytes == 0 || run.bytes > BYTES_MAX - link->bytes || run.from > BYTES_MAX) {
            return damaged(link, "it contains an invalid block range", error);
        }
        if (front && !own) {
            return damaged(link, "it has no head of its own", error);
        }
        add_run(link, run);
        if (front) {
            return STATUS_OK;
        }
        at += own ? run.bytes : 0;
    }
}

/* `ret_parent` stays empty for a whole file. */
static enum status read_link(struct link *link, bool front, char ret_parent[NAME_MAX + 1],
                             struct file_error *error)
{
    uint64_t head[3] = {0};
    const uint64_t file_bytes = link->source.bytes;
    const enum status status = backup_source_read(&link->source, 0, head, sizeof head, error);
    if (status != STATUS_OK || le64toh(head[0]) != BACKUP_INCREMENT_MAGIC) {
        add_run(link, (struct run){.bytes = file_bytes, .own = true});
        return status;
    }
    const uint64_t name_bytes = le64toh(head[2]);
    link->parent_digest = head[1];
    if (name_bytes == 0 || name_bytes > NAME_MAX ||
        backup_source_read(&link->source, sizeof head, ret_parent, name_bytes, error) !=
            STATUS_OK ||
        strcspn(ret_parent, "/") != name_bytes) {
        return damaged(link, "it names no parent backup", error);
    }
    return read_runs(link, sizeof head + name_bytes, front, error);
}

static const struct run *run_at(const struct link *link, uint64_t offset)
{
    const struct run *runs = (const struct run *)link->runs.data;
    size_t low = 0;
    for (size_t high = link->runs.size / sizeof *runs; high - low > 1;) {
        const size_t middle = low + (high - low) / 2;
        if (runs[middle].begin <= offset) {
            low = middle;
        } else {
            high = middle;
        }
    }
    return &runs[low];
}

/* As many of *size bytes as stand together in one file. The last link has only a run of its own. */
static enum status read_some(const struct link *link, uint64_t offset, void *ret, size_t *size,
                             struct file_error *error)
{
    for (; offset < link->bytes; link++) {
        const struct run *run = run_at(link, offset);
        const uint64_t left = run->begin + run->bytes - offset;
        *size = left < *size ? left : *size;
        offset = run->from + (offset - run->begin);
        if (run->own) {
            return backup_source_read(&link->source, offset, ret, *size, error);
        }
        if (offset >= link[1].bytes) {
            return damaged(link, "it refers to data beyond the end of its parent", error);
        }
    }
    return damaged(link, "unexpected end of file", error);
}

static enum status read_all(const struct link *link, uint64_t offset, void *ret, size_t size,
                            struct file_error *error)
{
    enum status status = STATUS_OK;
    for (size_t done = 0; done < size && status == STATUS_OK;) {
        size_t part = size - done;
        status = read_some(link, offset + done, (uint8_t *)ret + done, &part, error);
        done += part;
    }
    return status;
}

static enum status check_parent(const struct link *link, struct file_error *error)
{
    uint64_t digest = 0;
    const enum status status =
        read_all(&link[1], link[1].bytes - sizeof digest, &digest, sizeof digest, error);
    /* Anybody could forge an unencrypted parent with the right digest. */
    const bool alike = (link->source.cipher == NULL) == (link[1].source.cipher == NULL);
    return status != STATUS_OK || (alike && digest == link->parent_digest)
               ? status
               : file_fail(error, STATUS_CORRUPT, "%s is not the parent backup of %s",
                           link[1].source.path.text, link->source.path.text);
}

static enum status open_links(struct backup_chain *chain, const char *path,
                              const struct backup_key *key, struct file_error *error)
{
    struct file_path directory;
    struct file_path next;
    if (realpath(path, next.text) == NULL) { /* a link's parent is beside what it leads to */
        return file_fail_call(error, -errno, path, "cannot be opened");
    }
    enum status status = file_path_parent(&directory, next.text, error);
    while (status == STATUS_OK && chain->count < BACKUP_CHAIN_FILES_MAX) {
        char parent[NAME_MAX + 1] = "";
        struct file_error why = {""};
        struct link *link = &chain->links[chain->count++];
        status = backup_source_open(&link->source, next.text, key, &why);
        status = status == STATUS_OK ? read_link(link, /* front */ false, parent, &why) : status;
        if (status != STATUS_OK) {
            return chain->count == 1 ? file_fail(error, status, "%s", why.text)
                                     : file_fail(error, STATUS_CORRUPT,
                                                 "%s is incremental, and needs %s", path, why.text);
        }
        if (parent[0] == '\0') {
            return STATUS_OK;
        }
        status = file_path_join(&next, directory.text, parent, error);
    }
    return status == STATUS_OK
               ? damaged(chain->links, "its chain of parent backups is too long or circular", error)
               : status;
}

enum status backup_chain_open(const char *path, const struct backup_key *key,
                              struct backup_chain **ret, struct file_error *error)
{
    struct backup_chain *chain = kv_alloc_zero(1, sizeof *chain);
    enum status status = open_links(chain, path, key, error);
    for (uint32_t i = chain->count; i > 1 && status == STATUS_OK; i--) {
        status = check_parent(&chain->links[i - 2], error);
    }
    if (status != STATUS_OK) {
        backup_chain_close(&chain);
    }
    *ret = chain;
    return status;
}

/* `ret_parent` stays empty for a whole file. */
static enum status open_front(const char *path, const struct backup_key *key,
                              char ret_parent[NAME_MAX + 1], struct backup_chain **ret,
                              struct file_error *error)
{
    struct backup_chain *chain = kv_alloc_zero(1, sizeof *chain);
    struct link *link = &chain->links[chain->count++];
    enum status status = backup_source_open(&link->source, path, key, error);
    status = status == STATUS_OK ? read_link(link, /* front */ true, ret_parent, error) : status;
    if (status != STATUS_OK) {
        backup_chain_close(&chain);
    }
    *ret = chain;
    return status;
}

enum status backup_chain_open_front(const char *path, const struct backup_key *key,
                                    struct backup_chain **ret, struct file_error *error)
{
    char parent[NAME_MAX + 1] = "";
    return open_front(path, key, parent, ret, error);
}

enum status backup_find_parent(const char *path, const struct backup_key *key,
                               struct file_path *ret, struct file_error *error)
{
    char parent[NAME_MAX + 1] = "";
    struct backup_chain *chain = NULL;
    struct file_path real;
    struct file_path directory;
    enum status status = open_front(path, key, parent, &chain, error);
    backup_chain_close(&chain);
    if (parent[0] == '\0') { /* otherwise the name counts, whatever comes after it */
        return status == STATUS_OK ? STATUS_NOT_FOUND : status;
    }
    if (realpath(path, real.text) == NULL) {
        return file_fail_call(error, -errno, path, "cannot be opened");
    }
    status = file_path_parent(&directory, real.text, error);
    return status == STATUS_OK ? file_path_join(ret, directory.text, parent, error) : status;
}

void backup_chain_close(struct backup_chain **chain)
{
    for (uint32_t i = 0; *chain != NULL && i < (*chain)->count; i++) {
        backup_source_close(&(*chain)->links[i].source);
        kv_buffer_close(&(*chain)->links[i].runs);
    }
    kv_free(*chain);
    *chain = NULL;
}

uint64_t backup_chain_bytes(const struct backup_chain *chain)
{
    return chain->links[0].bytes;
}

uint32_t backup_chain_files(const struct backup_chain *chain)
{
    return chain->count;
}

bool backup_chain_has(const struct backup_chain *chain, const char *path)
{
    struct file_path real;
    const bool exists = realpath(path, real.text) != NULL;
    for (uint32_t i = 0; exists && i < chain->count; i++) {
        if (strcmp(chain->links[i].source.path.text, real.text) == 0) {
            return true;
        }
    }
    return false;
}

enum status backup_chain_read(const struct backup_chain *chain, uint64_t offset, void *ret,
                              size_t size, struct file_error *error)
{
    return read_all(chain->links, offset, ret, size, error);
}

enum status backup_chain_walk(const struct backup_chain *chain,
                              void (*each)(void *context, kv_slice piece), void *context,
                              struct file_error *error)
{
    const uint64_t bytes = backup_chain_bytes(chain);
    uint8_t *piece = kv_alloc(WALK_BYTES);
    enum status status = STATUS_OK;
    for (uint64_t at = 0; at < bytes && status == STATUS_OK; at += WALK_BYTES) {
        const size_t size = bytes - at < WALK_BYTES ? bytes - at : WALK_BYTES;
        status = backup_chain_read(chain, at, piece, size, error);
        if (status == STATUS_OK) {
            each(context, kv_slice_of(piece, size));
        }
    }
    kv_free(piece);
    return status;
}

static void write_cb(void *file, kv_slice piece)
{
    file_writer_put(file, piece.data, piece.size);
}

enum status backup_chain_expand(const char *path, const struct backup_key *key, const char *whole,
                                struct file_error *error)
{
    struct backup_chain *chain = NULL;
    struct file_writer *file = NULL;
    enum status status = backup_chain_open(path, key, &chain, error);
    if (chain == NULL) {
        return status;
    }
    status = file_writer_new(whole, FILE_WRITER_SECRET, &file, error);
    status = status == STATUS_OK ? backup_chain_walk(chain, write_cb, file, error) : status;
    status = status == STATUS_OK ? file_writer_commit(&file, error) : status;
    file_writer_abort(&file, NULL);
    backup_chain_close(&chain);
    return status;
}
