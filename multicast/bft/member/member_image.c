/* SPDX-License-Identifier: Apache-2.0 */
/* member_image: sends a snapshot to a replica that lacks the entries before it: IMAGE and PIECE [rule 12].
 *
 * The receiver asks for one piece after the other. The certificate limits how much a Byzantine sender can make it write. Pieces must be full and each has a timeout, which limits how long such a sender can delay it. */
#include "multicast/bft/member/member_internal.h"

/* How long the sender has for a piece (1 MiB at 2 Mbit/s); and for the first piece, before the next replica is asked. */
#define PIECE_US       5000000
#define FIRST_PIECE_US 100000

void member_drop_image(struct member_image *image)
{
    (void)file_unlink(NULL, image->path.text, NULL);
    image->certificate.at = (struct seal_mark){0};
    image->total = image->offset = 0;
}

static void give(struct member *member, uint64_t offset)
{
    struct member_image *image = &member->given;
    uint8_t *bytes = kv_alloc(SEALED_BYTES_WANTED);
    struct kv_buffer certificate = {0};
    size_t size = 0;
    int handle = -1;
    sealed_code_certificate(CODER_TO(&certificate), &image->certificate);
    if (file_open(NULL, image->path.text, FILE_READ, &handle, NULL) == STATUS_OK &&
        file_read(NULL, handle, image->path.text, bytes, SEALED_BYTES_WANTED, offset, &size,
                  NULL) == STATUS_OK) {
        member_send(member, SEALED_TO_SENDER,
                    &(struct sealed_message){.kind = SEALED_PIECE,
                                             .piece = {image->certificate.at.index,
                                                       offset,
                                                       image->total,
                                                       kv_buffer_slice(&certificate),
                                                       {bytes, size}}});
    } else {
        member_drop_image(image); /* the next request creates it again */
    }
    file_close(NULL, &handle);
    kv_buffer_close(&certificate);
    kv_free(bytes);
}

void member_on_image(struct member *member, const struct sealed_message *message)
{
    const struct sealed_piece *asked = &message->piece;
    struct member_image *image = &member->given;
    const struct seal_mark has = image->certificate.at;
    /* A new replica has only the procedure files of the current settings. */
    const uint64_t least =
        asked->total > member->configured_at ? asked->total : member->configured_at;
    if (!member_may_copy(member, link_find(member->links, member->sender))) {
        return;
    }
    image->busy_until = kv_instant_add(member->now, 2 * PIECE_US);
    const bool is_recent = has.term == member->saved.at.term && has.index >= least;
    const bool is_wanted = asked->index == 0 ? is_recent : asked->index == has.index;
    if (has.index > 0 && is_wanted) {
        if (asked->offset < image->total) {
            give(member, asked->offset);
        }
    } else if (asked->index == 0 && member->saved.at.index > 0 && member->saved.at.index >= least &&
               member->job == MEMBER_JOB_NONE) {
        member_drop_image(image);
        member_start_job(member, MEMBER_JOB_DUMP);
    }
}

static void ask(struct member *member, uint64_t patience_us)
{
    struct member_image *image = &member->taken;
    image->busy_until = kv_instant_add(member->now, patience_us);
    member_send(member, member->giver,
                &(struct sealed_message){
                    .kind = SEALED_IMAGE,
                    .piece = {.index = image->certificate.at.index, .offset = image->offset}});
}

static bool begins_image(struct member *member, const struct sealed_piece *piece)
{
    struct coder coder = {.rest = piece->certificate};
    struct sealed_certificate certificate = {0};
    sealed_code_certificate(&coder, &certificate);
    if (!coder_is_done(&coder) || !sealed_status(member->core).wants_image ||
        piece->total > certificate.state.bytes || !sealed_may_adopt(member->core, &certificate)) {
        return false;
    }
    member->taken.certificate = certificate;
    member->taken.total = piece->total;
    return true;
}

void member_on_piece(struct member *member, const struct sealed_message *message)
{
    const struct sealed_piece *piece = &message->piece;
    const struct link *giver = member->peers[member->giver];
    struct member_image *image = &member->taken;
    const uint64_t left = piece->total - piece->offset;
    int handle = -1;
    if (giver == NULL || link_id(giver) != member->sender || piece->offset != image->offset ||
        piece->offset >= piece->total ||
        piece->bytes.size != (left < SEALED_BYTES_WANTED ? left : SEALED_BYTES_WANTED)) {
        return;
    }
    const bool fits =
        image->offset == 0 ? begins_image(member, piece) : piece->total == image->total;
    if (!fits) {
        return;
    }
    if (member_check(member, file_open(NULL, image->path.text,
                                       image->offset == 0 ? FILE_CREATE : FILE_WRITE, &handle,
                                       member->error))) {
        member_note(member, file_write_all(NULL, handle, image->path.text, piece->bytes.data,
                                           piece->bytes.size, image->offset, member->error));
    }
    file_close(NULL, &handle);
    image->offset += piece->bytes.size;
    if (image->offset < image->total) {
        ask(member, PIECE_US);
    }
}

void member_image_turn(struct member *member)
{
    struct member_image *image = &member->taken;
    const struct link *giver = member->peers[member->giver];
    if (image->total > 0 && image->offset == image->total) {
        if (member->job == MEMBER_JOB_NONE && member->failure == STATUS_OK) {
            member_start_job(member, MEMBER_JOB_PREPARE);
        }
        return;
    }
    const bool arrives = giver != NULL && link_is_arriving(giver);
    if (!sealed_status(member->core).wants_image) {
        member->image_asks = 0;
    } else if (kv_instant_reached(kv_instant_add(image->busy_until, arrives ? PIECE_US : 0),
                                  member->now)) {
        /* The timeout grows with each round, because the other replicas may be far away. */
        const uint32_t round = member->image_asks++ / (member->list.count + 1);
        const uint64_t patience_us = (uint64_t)FIRST_PIECE_US * (1 + round);
        member_drop_image(image);
        member->giver = (member->giver + 1) % (member->list.count + 1);
        ask(member, patience_us < PIECE_US ? patience_us : PIECE_US);
    }
}
