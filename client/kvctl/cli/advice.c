/* SPDX-License-Identifier: Apache-2.0 */
/* advice: quotes words and options for a command that the user can paste. */
#include "client/kvctl/cli/advice.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "client/kvctl/cli/target.h"
#include "multicast/file/file.h"

void kvctl_advise_word(const char *front, enum kvctl_encoding encoding, kv_bytes bytes)
{
    struct kv_buffer text = {0};
    format_encode(encoding, bytes, &text);
    fprintf(stderr, "%s '", front);
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] == '\'') {
            fputs("'\\'", stderr);
        }
        fputc(text.data[i], stderr);
    }
    fputc('\'', stderr);
    kv_buffer_close(&text);
}

void kvctl_advise_option(enum kvctl_option option, const char *argument)
{
    const struct kvctl_option_text *text = kvctl_option_text(option);
    fprintf(stderr, " --%s", text->name);
    if (text->argument == NULL) {
        return;
    }
    if (argument[0] != '\0' && argument[strspn(argument, "0123456789")] == '\0') {
        fprintf(stderr, " %s", argument);
    } else {
        kvctl_advise_word("", KVCTL_ENCODING_UTF8, kv_bytes_of(argument, strlen(argument)));
    }
}

static void advise_kind(const struct kvctl_options *options, const bool *replaced, bool switches)
{
    for (enum kvctl_option option = 0; option < KVCTL_OPTIONS; option++) {
        if (kvctl_given(options, option) && !replaced[option] &&
            (kvctl_option_text(option)->argument == NULL) == switches) {
            kvctl_advise_option(option, options->last[option]);
        }
    }
}

void kvctl_advise_given(const struct kvctl_options *options, const bool replaced[KVCTL_OPTIONS])
{
    advise_kind(options, replaced, /* switches */ true);
    advise_kind(options, replaced, /* switches */ false);
}

/* Return whether `path` is the directory or the cluster file of a local cluster. */
static bool is_local(const char *path)
{
    struct file_path file;
    return kvctl_cluster_file_is_made(path) ||
           (file_path_join(&file, path, KVCTL_FILE_NAME, NULL) == STATUS_OK &&
            kvctl_cluster_file_is_made(file.text));
}

/* Messages put a command in single quotes, so the path gets backslashes instead. */
struct kvctl_dir_advice kvctl_advise_dir(const struct kvctl_options *options)
{
    const char *path = options->directory != NULL ? options->directory : options->cluster;
    if (path == NULL && options->endpoints == NULL) {
        return (struct kvctl_dir_advice){""};
    }
    if (options->directory == NULL && (path == NULL || !is_local(path))) {
        return (struct kvctl_dir_advice){" --dir DIR"};
    }
    struct kvctl_dir_advice advice = {" --dir "};
    for (size_t size = strlen(advice.text); *path != '\0' && size + 2 < PATH_MAX; path++) {
        if (isascii(*path) && !isalnum(*path) && strchr("/._-", *path) == NULL) {
            advice.text[size++] = '\\';
        }
        advice.text[size++] = *path;
    }
    return advice;
}
