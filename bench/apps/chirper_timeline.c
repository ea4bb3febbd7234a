/* SPDX-License-Identifier: Apache-2.0 */
/* Parsing of posts. */
#include "bench/apps/chirper_timeline.h"

#include <stdio.h>
#include <string.h>

#include "multicast/base/assert.h"

#define DIGITS     8
#define HEAD_BYTES (2 * (DIGITS + 2)) /* "@00000007 #00000012 " */

#define ALPHABET   "abcdefghijklmnopqrstuvwxyz"

/* Returns the letters that follow the head of a post. */
static const char *letters_of(struct chirper_post post)
{
    static const char letters[] = ALPHABET ALPHABET ALPHABET ALPHABET ALPHABET ALPHABET;

    _Static_assert(sizeof letters >= sizeof ALPHABET + CHIRPER_POST_BYTES - HEAD_BYTES,
                   "a post may begin at any letter");
    return letters + (post.author + post.number + HEAD_BYTES) % (sizeof ALPHABET - 1);
}

void chirper_post_write(struct chirper_post post, char ret[CHIRPER_POST_BYTES])
{
    char head[HEAD_BYTES + 1];

    KV_ASSERT(post.author < 100000000 && post.number < 100000000);
    snprintf(head, sizeof head, "@%08u #%08u ", post.author, post.number);
    memcpy(ret, head, HEAD_BYTES);
    memcpy(ret + HEAD_BYTES, letters_of(post), CHIRPER_POST_BYTES - HEAD_BYTES);
}

static bool read_digits(const char *text, uint32_t *ret)
{
    uint32_t number = 0;

    for (int i = 0; i < DIGITS; i++) {
        if (text[i] < '0' || text[i] > '9') {
            return false;
        }
        number = number * 10 + (uint32_t)(text[i] - '0');
    }
    *ret = number;
    return true;
}

static bool read_post(const char *text, struct chirper_post *ret)
{
    if (text[0] != '@' || !read_digits(text + 1, &ret->author) ||
        !read_digits(text + DIGITS + 3, &ret->number)) {
        return false;
    }
    return memcmp(text + 1 + DIGITS, " #", 2) == 0 && text[HEAD_BYTES - 1] == ' ' &&
           memcmp(text + HEAD_BYTES, letters_of(*ret), CHIRPER_POST_BYTES - HEAD_BYTES) == 0;
}

const char *chirper_timeline_check(kv_bytes timeline, struct chirper_post last)
{
    const char *text = timeline.data;
    const size_t count = timeline.size / CHIRPER_POST_BYTES;
    bool found = last.number == 0;

    if (timeline.size % CHIRPER_POST_BYTES != 0) {
        return "contains a partial post";
    }
    for (size_t i = 0; i < count; i++) {
        struct chirper_post post = {0}, other = {0};

        if (!read_post(text + i * CHIRPER_POST_BYTES, &post)) {
            return "contains something that is not a post";
        }
        found = found || (post.author == last.author && post.number >= last.number);
        /* The next one of the author before it, if there is one. */
        for (size_t k = i; k-- > 0;) {
            const char *earlier = text + k * CHIRPER_POST_BYTES;

            if (memcmp(earlier + 1, text + i * CHIRPER_POST_BYTES + 1, DIGITS) == 0) {
                (void)read_digits(earlier + DIGITS + 3, &other.number);
                if (other.number >= post.number) {
                    return "has posts of one author twice or in the wrong order";
                }
                break;
            }
        }
    }
    /* With fewer posts than a cut leaves, none was cut off. */
    return found || count >= CHIRPER_POSTS_KEPT ? NULL : "lacks an acknowledged post";
}
