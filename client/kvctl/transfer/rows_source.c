/* SPDX-License-Identifier: Apache-2.0 */
/* rows_source: turns the bytes of the file into UTF-8 text, piece by piece. zlib unpacks a gzip
 * file, and iconv converts the character set. The head of the unpacked bytes decides whether the
 * file is text at all. */
#include "client/kvctl/cli/report.h"
#include "client/kvctl/transfer/rows.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>
#include <zlib.h>

#define GZIP_MAGIC "\x1f\x8b"

/* zlib reads the gzip format if this is added to the size of its window. */
#define GZIP_WINDOW_BITS (MAX_WBITS + 16)

/* A file that has a NUL among so many characters is no text. */
#define TEXT_CHECK_BYTES 256

/* ---- Reading and unpacking ---- */

static bool has_arrived(const struct rows *rows)
{
    return poll(&(struct pollfd){rows->descriptor, POLLIN, 0}, 1, 0) != 0;
}

/* Append one piece of the file to `packed`. False: `why` says what has failed. */
static bool read_piece(struct rows *rows)
{
    struct kv_buffer *packed = &rows->source.packed;
    ssize_t size = -1;
    if (!has_arrived(rows)) {
        rows->before_waiting(rows->context);
    }
    kv_buffer_reserve(packed, ROWS_READ_BYTES);
    errno = EINTR;
    while (size < 0 && errno == EINTR && !kvctl_interrupted()) {
        size = read(rows->descriptor, packed->data + packed->size, ROWS_READ_BYTES);
    }
    if (size < 0) {
        (void)rows_say(rows, ROWS_BAD_FILE, "cannot read the file: %s", strerror(errno));
        return false;
    }
    packed->size += (size_t)size;
    rows->bytes_read += (uint64_t)size;
    rows->source.file_ended = size == 0;
    return true;
}

/* Tapes and block devices pad a file with zeros. */
static void drop_padding(struct kv_buffer *packed)
{
    size_t zeros = 0;
    while (zeros < packed->size && packed->data[zeros] == 0) {
        zeros++;
    }
    packed->size -= zeros;
    memmove(packed->data, packed->data + zeros, packed->size);
}

/* Unpack at most one piece, so that a small file cannot fill the memory. */
static bool inflate_piece(struct rows *rows)
{
    struct rows_source *source = &rows->source;
    z_stream *stream = source->gzip;
    if (source->between_members) {
        drop_padding(&source->packed);
    }
    if (source->between_members && source->packed.size == 0) {
        source->ended = source->file_ended;
        return true;
    }
    if (source->between_members && source->packed.data[0] != (uint8_t)GZIP_MAGIC[0]) {
        (void)rows_say(rows, ROWS_BAD_FILE,
                       "other data follows the gzip data; import joined files one by one");
        return false;
    }
    kv_buffer_reserve(&source->bytes, ROWS_READ_BYTES);
    stream->next_in = source->packed.data;
    stream->avail_in = (uInt)source->packed.size;
    stream->next_out = source->bytes.data + source->bytes.size;
    stream->avail_out = ROWS_READ_BYTES;
    const int result = inflate(stream, Z_NO_FLUSH);
    source->bytes.size += ROWS_READ_BYTES - stream->avail_out;
    memmove(source->packed.data, stream->next_in, stream->avail_in);
    source->packed.size = stream->avail_in;
    source->between_members = result == Z_STREAM_END;
    source->holds_output = result == Z_OK && stream->avail_out == 0;
    if (result == Z_STREAM_END) { /* Files that were put together have several members. */
        (void)inflateReset(stream);
    } else if (result != Z_OK && (result != Z_BUF_ERROR || source->file_ended)) {
        (void)rows_say(rows, ROWS_BAD_FILE, "the gzip data is %s; copy or compress the file again",
                       result == Z_BUF_ERROR ? "cut short" : "damaged");
        return false;
    }
    return true;
}

static bool needs_input(const struct rows_source *source)
{
    return source->packed.size == 0 && !source->holds_output && !source->file_ended;
}

/* Append the next unpacked bytes to `bytes`; there may be none. */
static bool unpack_piece(struct rows *rows)
{
    struct rows_source *source = &rows->source;
    if (needs_input(source) && !read_piece(rows)) {
        return false;
    }
    if (source->gzip != NULL) {
        return inflate_piece(rows);
    }
    kv_buffer_append(&source->bytes, source->packed.data, source->packed.size);
    kv_buffer_clear(&source->packed);
    source->ended = source->file_ended;
    return true;
}

/* ---- The character set ---- */

static bool is_unicode(const char *charset)
{
    return strncasecmp(charset, "utf", strlen("utf")) == 0;
}

static bool contains(kv_slice text, const char *part)
{
    return text.size > 0 && memmem(text.data, text.size, part, strlen(part)) != NULL;
}

/* Return true if a piece has characters outside ASCII, and is valid UTF-8 up to the last ASCII
 * byte. */
static bool looks_like_utf8(kv_slice piece, bool is_last)
{
    while (!is_last && piece.size > 0 && piece.data[piece.size - 1] >= 0x80) {
        piece.size--;
    }
    return !rows_is_ascii(piece) && rows_is_utf8(piece);
}

/* U+0080 to U+009F. Windows has letters and signs where ISO 8859 has these. */
static bool has_c1_controls(kv_slice text)
{
    for (size_t i = 1; i < text.size; i++) {
        if (text.data[i - 1] == 0xc2 && text.data[i] < 0xa0) {
            return true;
        }
    }
    return false;
}

/* Doubt the file if --charset seems wrong for these bytes, which have become this text. */
static void check_charset(struct rows *rows, kv_slice bytes, kv_slice text)
{
    if (looks_like_utf8(bytes, rows->source.ended) || contains(bytes, "\n\xef\xbb\xbf")) {
        rows_doubt(
            rows,
            "all or part of it looks like UTF-8, but would be read as %.40s; leave --charset out",
            rows->charset);
    } else if (rows->source.lacks_backslash &&
               (contains(text, "\u00a5") || contains(text, "\u203e") || contains(text, "\u20a9"))) {
        rows_doubt(rows,
                   "%.40s turns a backslash into a yen or won sign, and may turn a tilde into "
                   "an overline; for Japanese text, --charset CP932 keeps both",
                   rows->charset);
    } else if (has_c1_controls(text)) {
        rows_doubt(rows,
                   "read as %.40s, it has control characters; it may need a --charset of "
                   "Windows, such as windows-1252",
                   rows->charset);
    }
}

static void convert(struct rows *rows)
{
    const size_t before = rows->text.size;
    struct rows_source *source = &rows->source;
    rows->broken = !format_input_take(&rows->input, kv_buffer_slice(&source->bytes), source->ended,
                                      &rows->text);
    rows->ended = source->ended && !rows->broken;
    if (rows->charset != NULL && rows->input.encoding == rows->charset &&
        !is_unicode(rows->charset)) {
        check_charset(rows, kv_buffer_slice(&source->bytes),
                      rows_after(kv_buffer_slice(&rows->text), before));
    }
    kv_buffer_clear(&source->bytes);
}

static enum rows_found say_broken(struct rows *rows)
{
    if (rows->input.encoding == rows->charset) {
        return rows_say(rows, ROWS_BAD_FILE,
                        "the file is not valid %.40s; give the --charset that it was saved in",
                        rows->charset);
    }
    return rows_say(rows, ROWS_BAD_FILE, "the file " KVCTL_INPUT_BROKEN, rows->input.encoding);
}

enum rows_found rows_fill(struct rows *rows, size_t wanted)
{
    memmove(rows->text.data, rows->text.data + rows->at, rows->text.size - rows->at);
    rows->text.size -= rows->at;
    rows->at = 0;
    if (rows->broken) {
        return say_broken(rows);
    }
    for (bool first = true; !rows->ended && !rows->broken && rows->text.size < wanted;
         first = false) {
        if (!first && rows->next != NULL && needs_input(&rows->source) && !has_arrived(rows)) {
            break;
        }
        if (!unpack_piece(rows)) {
            return ROWS_BAD_FILE;
        }
        convert(rows);
    }
    return ROWS_SKIPPED;
}

/* ---- The head ---- */

static bool has_at(kv_slice bytes, size_t offset, const char *magic, size_t size)
{
    return bytes.size >= offset + size && memcmp(bytes.data + offset, magic, size) == 0;
}

#define HAS_AT(bytes, offset, magic) has_at(bytes, offset, magic, sizeof(magic) - 1)

/* NULL, or what to say of a known kind of file that is not text. */
static const char *binary_kind(kv_slice head)
{
#define KIND(offset, magic, advice)                                                                \
    {                                                                                              \
        offset, magic, sizeof(magic) - 1, advice                                                   \
    }
    static const struct {
        size_t offset;
        const char *magic;
        size_t size;
        const char *advice;
    } kinds[] = {
        KIND(0, "\0KVBCKP", "this is a backup; use 'kvctl restore'"),
        KIND(0, "\0KVBINC", "this is an incremental backup; use 'kvctl restore'"),
        KIND(0, "PK\3\4", "this is a workbook or a zip archive; save it as CSV, or unpack it"),
        KIND(0, "\xd0\xcf\x11\xe0", "this is an Excel workbook; save it as CSV"),
        KIND(0, GZIP_MAGIC, "this is compressed twice; use: zcat FILE | kvctl import -"),
        KIND(0, "\3757zXZ\0", "this is compressed with xz; use: xzcat FILE | kvctl import -"),
        KIND(4, "1AY&SY", "this is compressed with bzip2; use: bzcat FILE | kvctl import -"),
        KIND(0, "\x28\xb5\x2f\xfd",
             "this is compressed with zstd; use: zstdcat FILE | kvctl import -"),
        KIND(0, "\x04\x22\x4d\x18",
             "this is compressed with lz4; use: lz4cat FILE | kvctl import -"),
        KIND(0, "7z\xbc\xaf\x27\x1c", "this is a 7z archive; unpack it"),
        KIND(257, "ustar\0", "this is a tar archive; unpack it"),
        KIND(257, "ustar  \0", "this is a tar archive; unpack it"),
        KIND(0, "SQLite format 3\0", "this is an SQLite database; export a table of it as CSV"),
        KIND(0, "PAR1\x15", "this is a Parquet file; convert it to CSV or JSON"),
        KIND(9, "\xfa\x09redis-ver",
             "this is an RDB file; start a Redis server on it, and import redis://HOST"),
        KIND(9, "\xfa\x0avalkey-ver",
             "this is an RDB file; start a Valkey server on it, and import redis://HOST"),
        KIND(16, "\xed\xda\x0c\xed",
             "this is a snapshot of etcd; restore it there, and import the output of: etcdctl get "
             "--prefix '' -w json"),
    };
#undef KIND
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (has_at(head, kinds[i].offset, kinds[i].magic, kinds[i].size)) {
            return kinds[i].advice;
        }
    }
    return NULL;
}

static bool read_head(struct rows *rows)
{
    struct rows_source *source = &rows->source;
    bool good = true;
    while (good && source->packed.size < 2 && !source->file_ended) {
        good = read_piece(rows);
    }
    if (good && HAS_AT(kv_buffer_slice(&source->packed), 0, GZIP_MAGIC)) {
        source->gzip = kv_alloc_zero(1, sizeof *source->gzip);
        if (inflateInit2(source->gzip, GZIP_WINDOW_BITS) != Z_OK) {
            (void)rows_say(rows, ROWS_BAD_FILE, "cannot unpack the file: out of memory");
            return false;
        }
    }
    while (good && source->bytes.size < ROWS_HEAD_BYTES && !source->ended) {
        good = unpack_piece(rows);
    }
    return good;
}

static bool lacks_backslash(const char *charset)
{
    struct kvctl_input probe = {0};
    struct kv_buffer text = {0};
    const bool converted =
        format_input_assume(&probe, charset) &&
        format_input_take(&probe, kv_slice_of_text("\\"), /* last */ true, &text);
    const bool lacks = converted && text.size > 1;
    kv_buffer_close(&text);
    format_input_close(&probe);
    return lacks;
}

/* A byte order mark says more about a file than the option does. */
static bool apply_charset(struct rows *rows, kv_slice head)
{
    const bool has_mark = HAS_AT(head, 0, "\xef\xbb\xbf") || HAS_AT(head, 0, "\xff\xfe") ||
                          HAS_AT(head, 0, "\xfe\xff");
    if (has_mark) {
        if (!is_unicode(rows->charset)) {
            rows_warn(rows,
                      "its byte order mark shows that it is Unicode, so --charset is ignored");
        }
        return true;
    }
    if (!format_input_assume(&rows->input, rows->charset)) {
        (void)rows_say(rows, ROWS_BAD_FILE,
                       "--charset '%.40s' is unknown; use a name from 'iconv -l', such as "
                       "windows-1252",
                       rows->charset);
        return false;
    }
    rows->source.lacks_backslash = lacks_backslash(rows->charset);
    return true;
}

enum rows_found rows_open_source(struct rows *rows)
{
    kv_buffer_reserve(&rows->text, ROWS_HEAD_BYTES);
    if (!read_head(rows)) {
        return ROWS_BAD_FILE;
    }
    const kv_slice head = kv_buffer_slice(&rows->source.bytes);
    if (binary_kind(head) != NULL) {
        return rows_say(rows, ROWS_BAD_FILE, "%s", binary_kind(head));
    }
    if (rows->charset != NULL && !apply_charset(rows, head)) {
        return ROWS_BAD_FILE;
    }
    convert(rows);
    if (rows_fill(rows, ROWS_HEAD_BYTES) == ROWS_BAD_FILE) {
        return ROWS_BAD_FILE;
    }
    if (rows->broken) {
        return say_broken(rows);
    }
    const size_t checked = rows->text.size < TEXT_CHECK_BYTES ? rows->text.size : TEXT_CHECK_BYTES;
    if (memchr(rows->text.data, '\0', checked) != NULL) {
        return rows_say(rows, ROWS_BAD_FILE,
                        "this is not text, as it has a NUL byte; the import reads JSON, CSV, "
                        "TSV, .env and .properties, also in gzip files");
    }
    rows->at = format_input_mark((const char *)rows->text.data, rows->text.size);
    return ROWS_SKIPPED;
}

void rows_close_source(struct rows *rows)
{
    if (rows->source.gzip != NULL) {
        (void)inflateEnd(rows->source.gzip);
        kv_free(rows->source.gzip);
    }
    kv_buffer_close(&rows->source.packed);
    kv_buffer_close(&rows->source.bytes);
    format_input_close(&rows->input);
}
