/* SPDX-License-Identifier: Apache-2.0 */
/* replica_image: sends a snapshot to a replica that lacks the entries before it: IMAGE and PIECE
 * [bft.md, rule 12].
 *
 * The receiver asks for one piece after the other. The certificate limits how much a Byzantine
 * sender can make it write. Pieces must be full and each has a timeout, which limits how long such
 * a sender can delay it. */
#include <sys/param.h>

#include "multicast/bft/replica/replica_internal.h"

/* The time allowed for sending a piece (1 MiB at 2 Mbit/s), and the wait for the first piece before
 * the next replica is asked. */
#define PIECE_US       5000000
#define FIRST_PIECE_US 100000

/* A replica has to write its snapshot first. It gets time for that at 10 MB/s, or a second while
 * the size is unknown, and is asked about this many times meanwhile. */
#define DUMP_BYTES_PER_US 10
#define DUMP_UNKNOWN_US   1000000
#define DUMP_ASKS         16

/* No snapshot has this index, so a request for it only makes the replicas keep their entries. */
#define NO_SNAPSHOT UINT64_MAX

/* A backup's snapshot is freed after the backup has been silent for this long. */
#define LEASE_US 300000000

void replica_drop_image(struct replica_image *image)
{
    (void)file_unlink(NULL, image->path.text, NULL);
    image->certificate.at = (struct bft_position){0};
    image->total = image->offset = 0;
}

/* Send `piece` with the bytes at its offset. False: they cannot be read. */
static bool send_piece(struct replica *replica, int handle, struct bft_piece piece)
{
    uint8_t *bytes = kv_alloc(BFT_BYTES_WANTED);
    piece.bytes.data = bytes;
    const enum status status = file_read(NULL, handle, replica->given.path.text, bytes,
                                         BFT_BYTES_WANTED, piece.offset, &piece.bytes.size, NULL);
    if (status == STATUS_OK) {
        replica_send(replica, BFT_TO_SENDER,
                     &(struct bft_message){.kind = BFT_PIECE, .piece = piece});
    }
    kv_free(bytes);
    return status == STATUS_OK;
}

static void give(struct replica *replica, uint64_t offset)
{
    struct replica_image *image = &replica->given;
    struct kv_buffer certificate = {0};
    int handle = -1;
    bft_code_certificate(CODER_TO(&certificate), &image->certificate);
    const struct bft_piece piece = {.index = image->certificate.at.index,
                                    .offset = offset,
                                    .total = image->total,
                                    .certificate = kv_buffer_slice(&certificate)};
    if (file_open(NULL, image->path.text, FILE_READ, &handle, NULL) != STATUS_OK ||
        !send_piece(replica, handle, piece)) {
        replica_drop_image(image); /* the next request creates it again */
    }
    file_close(NULL, &handle);
    kv_buffer_close(&certificate);
}

/* Index 0 finds a free one. NULL: there is none. */
static struct replica_lease *find_lease(struct replica *replica, uint64_t index)
{
    for (uint32_t i = 0; i < REPLICA_LEASES_MAX; i++) {
        if (replica->leases[i].index == index) {
            return &replica->leases[i];
        }
    }
    return NULL;
}

static void renew_lease(const struct replica *replica, struct replica_lease *lease, uint64_t offset)
{
    const bool is_last = lease->total - offset <= BFT_BYTES_WANTED;
    lease->until = kv_instant_add(replica->now, is_last ? PIECE_US : LEASE_US);
}

static void maybe_begin_lease(struct replica *replica, uint64_t offset)
{
    const struct replica_image *image = &replica->given;
    struct replica_lease *lease = find_lease(replica, 0);
    if (lease != NULL && find_lease(replica, image->certificate.at.index) == NULL &&
        file_open(NULL, image->path.text, FILE_READ, &lease->handle, NULL) == STATUS_OK) {
        lease->index = image->certificate.at.index;
        lease->total = image->total;
        renew_lease(replica, lease, offset);
    }
}

/* Only the first piece needs the certificate. False: no lease has that piece. */
static bool give_leased(struct replica *replica, const struct bft_piece *asked)
{
    struct replica_lease *lease = asked->index == 0 ? NULL : find_lease(replica, asked->index);
    if (lease == NULL || asked->offset >= lease->total) {
        return false;
    }
    renew_lease(replica, lease, asked->offset);
    return send_piece(
        replica, lease->handle,
        (struct bft_piece){.index = lease->index, .offset = asked->offset, .total = lease->total});
}

void replica_expire_leases(struct replica *replica, kv_instant now)
{
    for (uint32_t i = 0; i < REPLICA_LEASES_MAX; i++) {
        struct replica_lease *lease = &replica->leases[i];
        if (lease->index != 0 && kv_instant_reached(lease->until, now)) {
            file_close(NULL, &lease->handle);
            lease->index = 0;
        }
    }
}

void replica_on_image(struct replica *replica, const struct bft_message *message)
{
    const struct bft_piece *asked = &message->piece;
    struct replica_image *image = &replica->given;
    const struct bft_position has = image->certificate.at;
    /* A new replica has only the procedure files of the current settings. */
    const uint64_t least =
        asked->total > replica->configured_at ? asked->total : replica->configured_at;
    if (!replica_may_copy(replica, link_find(replica->links, replica->sender))) {
        return;
    }
    /* Only a backup names a least index. A replica gets no lease, because an outdated snapshot is
     * of no use to it. */
    const bool is_backup = asked->total != 0;
    if (is_backup && give_leased(replica, asked)) {
        return;
    }
    image->busy_until = kv_instant_add(replica->now, 2 * PIECE_US);
    const bool is_recent = has.term == replica->saved.at.term && has.index >= least;
    const bool is_wanted = asked->index == 0 ? is_recent : asked->index == has.index;
    if (has.index > 0 && is_wanted) {
        if (asked->offset < image->total) {
            if (is_backup) {
                maybe_begin_lease(replica, asked->offset);
            }
            give(replica, asked->offset);
        }
    } else if (asked->index == 0 && replica->saved.at.index > 0 &&
               replica->saved.at.index >= least && replica->job == REPLICA_JOB_NONE) {
        replica_drop_image(image);
        replica_start_job(replica, REPLICA_JOB_DUMP);
    }
}

static void ask(struct replica *replica, uint64_t patience_us)
{
    struct replica_image *image = &replica->taken;
    image->busy_until = kv_instant_add(replica->now, patience_us);
    replica_send(replica, replica->giver,
                 &(struct bft_message){
                     .kind = BFT_IMAGE,
                     .piece = {.index = image->certificate.at.index, .offset = image->offset}});
}

static bool begins_image(struct replica *replica, const struct bft_piece *piece)
{
    struct coder coder = {.rest = piece->certificate};
    struct bft_certificate certificate = {0};
    bft_code_certificate(&coder, &certificate);
    if (!coder_is_done(&coder) || !bft_status(replica->core).wants_image ||
        piece->total > certificate.state.bytes || !bft_may_adopt(replica->core, &certificate)) {
        return false;
    }
    if (replica->follows_snapshot) {
        replica_journal_say(
            replica->application.journal,
            "fetching another snapshot, because no replica has sent the entries after index "
            "%" PRIu64
            "; they keep 256 MiB plus the size of the state, so reduce the writes if this repeats",
            bft_status(replica->core).commit);
    }
    replica->taken.certificate = certificate;
    replica->taken.total = piece->total;
    replica->giver_since.us = 0; /* if this transfer fails, the next replica is asked */
    return true;
}

void replica_on_piece(struct replica *replica, const struct bft_message *message)
{
    const struct bft_piece *piece = &message->piece;
    const struct link *giver = replica->peers[replica->giver];
    struct replica_image *image = &replica->taken;
    const uint64_t left = piece->total - piece->offset;
    int handle = -1;
    if (giver == NULL || link_id(giver) != replica->sender || piece->offset != image->offset ||
        piece->offset >= piece->total ||
        piece->bytes.size != (left < BFT_BYTES_WANTED ? left : BFT_BYTES_WANTED)) {
        return;
    }
    const bool fits =
        image->offset == 0 ? begins_image(replica, piece) : piece->total == image->total;
    if (!fits) {
        return;
    }
    if (replica_check(replica, file_open(NULL, image->path.text,
                                         image->offset == 0 ? FILE_CREATE : FILE_WRITE, &handle,
                                         replica->error))) {
        replica_note(replica, file_write_all(NULL, handle, image->path.text, piece->bytes.data,
                                             piece->bytes.size, image->offset, replica->error));
    }
    file_close(NULL, &handle);
    image->offset += piece->bytes.size;
    if (image->offset < image->total) {
        ask(replica, PIECE_US);
    }
}

void replica_ask_to_keep_entries(struct replica *replica)
{
    const struct bft_status status = bft_status(replica->core);
    if (status.blank || status.certified > status.commit) {
        replica_send(replica, BFT_TO_ALL,
                     &(struct bft_message){.kind = BFT_IMAGE, .piece.index = NO_SNAPSHOT});
    } else if (status.commit > replica->saved.at.index) {
        replica->follows_snapshot = false;
    }
}

static bool is_giver_connected(const struct replica *replica)
{
    const struct link *giver = replica->peers[replica->giver];
    return giver != NULL && link_why(giver)[0] == '\0';
}

/* Each replica that is asked writes a snapshot, so the next one is asked only after that time. */
static void ask_for_first_piece(struct replica *replica)
{
    struct replica_image *image = &replica->taken;
    const uint64_t bytes = bft_status(replica->core).certified_bytes;
    const uint64_t dump_us = bytes > 0 ? bytes / DUMP_BYTES_PER_US : DUMP_UNKNOWN_US;
    /* The timeout grows with each round, because the other replicas may be far away. */
    const uint64_t rounds = 1 + replica->image_asks / (replica->list.count + 1);
    const uint64_t patience_us = MIN(FIRST_PIECE_US * rounds + dump_us / DUMP_ASKS, PIECE_US);
    if (image->offset > 0) {
        replica_journal_say(replica->application.journal,
                            "%s has stopped sending its snapshot after %" PRIu64 " of %" PRIu64
                            " bytes; asking another replica",
                            replica->list.replicas[replica->giver].place, image->offset,
                            image->total);
    }
    replica_drop_image(image);
    /* The first request only makes it write, so it is asked at least twice. */
    const bool has_had_time = replica->giver_asks >= 2 &&
                              replica->now.us - replica->giver_since.us > dump_us + patience_us;
    if (replica->giver_since.us == 0 || !is_giver_connected(replica) || has_had_time) {
        replica->giver_asks = 0;
        replica->image_asks++;
        replica->giver = (replica->giver + 1) % (replica->list.count + 1);
        replica->giver_since = replica->now;
    }
    if (is_giver_connected(replica)) {
        replica->giver_asks++;
        ask(replica, patience_us);
    } else {
        image->busy_until = kv_instant_add(replica->now, FIRST_PIECE_US);
    }
}

void replica_image_iterate(struct replica *replica)
{
    struct replica_image *image = &replica->taken;
    const struct link *giver = replica->peers[replica->giver];
    const struct bft_status status = bft_status(replica->core);
    replica_expire_leases(replica, replica->now);
    if (image->total > 0 && image->certificate.at.index <= status.commit &&
        replica->job != REPLICA_JOB_PREPARE) {
        replica_drop_image(image); /* the entries have come after all */
    }
    if (image->total > 0 && image->offset == image->total) {
        if (replica->job == REPLICA_JOB_NONE && replica->failure == STATUS_OK) {
            replica_start_job(replica, REPLICA_JOB_PREPARE);
        }
        return;
    }
    const bool arrives = giver != NULL && link_is_arriving(giver);
    if (!status.wants_image) {
        replica->image_asks = 0;
    } else if (kv_instant_reached(kv_instant_add(image->busy_until, arrives ? PIECE_US : 0),
                                  replica->now)) {
        ask_for_first_piece(replica);
    }
}
