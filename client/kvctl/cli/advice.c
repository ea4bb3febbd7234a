/* SPDX-License-Identifier: Apache-2.0 */
/* advice: quotes words and options for a command that the user can paste. */
#include "client/kvctl/cli/advice.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/kvctl/cli/target.h"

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

/* Messages put a command in single quotes, so the path gets backslashes instead. */
struct kvctl_dir_advice kvctl_advise_dir(const char *path)
{
    if (path == NULL) {
        return (struct kvctl_dir_advice){""};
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

/* Only a local cluster has the directories of its nodes beside its cluster file. */
static bool is_local(const char *path)
{
    struct file_path node;
    return file_path_join(&node, kvctl_directory_of(path).text, "node-1", NULL) == STATUS_OK &&
           access(node.text, F_OK) == 0;
}

struct kvctl_dir_advice kvctl_advise_target(const struct kvctl_options *options)
{
    if (options->cluster != NULL) {
        return kvctl_advise_dir(is_local(options->cluster) ? options->cluster : "DIR");
    }
    const char *list = options->endpoints != NULL ? options->endpoints : getenv("KV_ENDPOINTS");
    return kvctl_advise_dir(list != NULL && list[0] != '\0' ? "DIR" : NULL);
}
