/* SPDX-License-Identifier: Apache-2.0 */
/* prompt: kvctl without a command, at a terminal. Each line runs as a kvctl of its own, so it does
 * exactly what it does in a shell, and an interrupt ends only that. */
#include <errno.h>
#include <histedit.h>
#include <limits.h>
#include <locale.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "client/endpoints/scout.h"
#include "client/kvctl/cli/lines.h"
#include "client/kvctl/commands.h"
#include "client/format/operation.h"
#include "client/kvctl/local/process.h"
#include "client/format/shown.h"
#include "client/kvctl/cli/target.h"
#include "client/lib/kv_pages.h"
#include "client/lib/service_client_file.h"

#define HISTORY_LINES_MAX 1000

#define BLANKS            " \t\n"

/* Offered at a tab: a screenful, and no longer waited for than a person would. */
#define OFFERS_MAX       64
#define OFFER_BYTES_MAX  (KV_KEY_BYTES_MAX + 1)
#define OFFER_TIMEOUT_MS 1000

struct prompt {
    Tokenizer *tokenizer;
    const char **words; /* the words of the current line */
    int count, at;      /* the cursor is in word `at`, which may be a new one */
    const char *typed;  /* the part of that word typed so far */
    char offers[OFFERS_MAX][OFFER_BYTES_MAX];
    int offer_count;
    bool offers_cut;        /* there are more */
    size_t tab_at;          /* offset of the cursor after the last tab of this line; 0: none */
    bool tab_hides_comment; /* a pasted tab stood before a #, and has completed a word instead */
    struct kv_scout *scout; /* NULL: each line reads the cluster file */
};

/* In the environment of the lines. Its value is changed in place, because setenv is not safe beside
 * the scout's thread. */
#define ENDPOINTS_NAME "KV_ENDPOINTS="
static char
    endpoints[sizeof ENDPOINTS_NAME + (size_t)CLIENT_ENDPOINTS_MAX * (WIRE_ENDPOINT_BYTES_MAX + 1)];

/* A list of endpoints names the nodes of the moment; the prompt may outlive them. */
static struct kv_scout *follow_endpoints(const struct kvctl_options *options)
{
    const char *list = getenv("KV_ENDPOINTS");
    if (list == NULL || list[0] == '\0' || service_is_client_file(list) ||
        (size_t)snprintf(endpoints, sizeof endpoints, ENDPOINTS_NAME "%s", list) >=
            sizeof endpoints) {
        return NULL;
    }
    return putenv(endpoints) == 0 ? kvctl_follow_begin(options) : NULL;
}

static void update_endpoints(const struct prompt *prompt)
{
    struct kv_addresses nodes;
    size_t at = strlen(ENDPOINTS_NAME);
    kv_scout_addresses(prompt->scout, &nodes);
    for (uint32_t i = 0; i < nodes.count; i++) {
        at += (size_t)snprintf(endpoints + at, sizeof endpoints - at, "%s%s", i == 0 ? "" : ",",
                               nodes.texts[i]);
    }
}

static struct prompt *read_words(EditLine *editor)
{
    struct prompt *prompt = NULL;
    int offset = 0;
    el_get(editor, EL_CLIENTDATA, &prompt);
    tok_reset(prompt->tokenizer);
    if (tok_line(prompt->tokenizer, el_line(editor), &prompt->count, &prompt->words, &prompt->at,
                 &offset) != 0) {
        prompt->count = prompt->at = 0;
    }
    prompt->typed = prompt->at < prompt->count ? prompt->words[prompt->at] : "";
    return prompt;
}

static const char *prompt_cb(EditLine *editor)
{
    (void)editor;
    return "kv> ";
}

/* At the right edge: the arguments of the command. */
static const char *hint_cb(EditLine *editor)
{
    const struct prompt *prompt = read_words(editor);
    const struct kvctl_command *command =
        prompt->count == 0 ? NULL : kvctl_command_find(prompt->words, (uint32_t)prompt->count);
    return command == NULL ? "" : command->arguments;
}

/* Other characters do not draw the line anew. */
static unsigned char space_cb(EditLine *editor, int key)
{
    (void)key;
    el_insertstr(editor, " ");
    return CC_REFRESH;
}

/* ---- Completion ---- */

static void offer(struct prompt *prompt, const char *front, const char *text, size_t size)
{
    if (prompt->offer_count == OFFERS_MAX) {
        prompt->offers_cut = true;
        return;
    }
    char *word = prompt->offers[prompt->offer_count];
    snprintf(word, OFFER_BYTES_MAX, "%s%.*s", front, (int)size, text);
    bool wanted = strncmp(word, prompt->typed, strlen(prompt->typed)) == 0;
    for (int i = 0; i < prompt->offer_count; i++) {
        wanted = wanted && strcmp(prompt->offers[i], word) != 0;
    }
    prompt->offer_count += wanted;
}

static void offer_commands(struct prompt *prompt)
{
    const struct kvctl_command *command;
    for (uint32_t i = 0; (command = kvctl_command_at(i)) != NULL; i++) {
        const char *name = command->name;
        const size_t first = strcspn(name, " ");
        if (prompt->at == 0) {
            offer(prompt, "", name, first);
        } else if (prompt->at == 1 && name[first] == ' ' &&
                   strncmp(name, prompt->words[0], first) == 0) {
            offer(prompt, "", name + first + 1, strlen(name + first + 1));
        }
    }
}

/* Those that can be typed. */
static void offer_keys(struct prompt *prompt)
{
    static struct kvctl_options silent; /* too large for the stack, or for the program file */
    kv_op op = {.code = KV_OP_KEYS,
                .number = KV_SCAN_LOOSE,
                .from = {prompt->typed, strlen(prompt->typed)},
                .limit = OFFERS_MAX};
    struct kv_buffer text = {0};
    kv_client *client = NULL;
    kv_result *page = NULL;
    silent.given[KVCTL_OPTION_QUIET] = true;
    silent.timeout_ms = OFFER_TIMEOUT_MS;
    format_prefix_end(op.from, &text);
    op.to = kv_bytes_of(text.data, text.size);
    if (op.from.size == 0) { /* The gateway's reserved keys come first, and cannot be typed. */
        op.from = kv_bytes_of(" ", 1);
    }
    if (kvctl_connect_any(&silent, &client) == KVCTL_EXIT_OK) {
        (void)kvctl_execute(client, &op, &page);
    }
    for (uint32_t row = 0; row < kv_result_count(page); row++) {
        const kv_bytes key = kv_result_key(page, row);
        kv_buffer_clear(&text);
        format_show(KVCTL_SHOWN_LINE, key, &text);
        if (text.size == key.size) {
            offer(prompt, "", key.data, key.size);
        }
    }
    prompt->offers_cut = kv_result_more(page);
    kv_result_free(page);
    kv_client_close(&client);
    kv_buffer_close(&text);
}

/* Insert what all offers begin with; returns whether that was anything. */
static bool insert_common(EditLine *editor, const struct prompt *prompt)
{
    const char *first = prompt->offers[0];
    char text[2 * OFFER_BYTES_MAX + 1] = "", *end = text;
    size_t common = prompt->offers_cut ? 0 : strlen(first);
    for (int i = 1; i < prompt->offer_count; i++) {
        while (common > 0 &&
               (strncmp(first, prompt->offers[i], common) != 0 || (first[common] & 0xc0) == 0x80)) {
            common--; /* and not into a character of UTF-8 */
        }
    }
    for (size_t i = strlen(prompt->typed); i < common; i++) {
        if (strchr(" '\"\\", first[i]) != NULL || (i == 0 && strchr("#<>|&;", first[i]) != NULL)) {
            *end++ = '\\';
        }
        *end++ = first[i];
    }
    if (prompt->offer_count == 1 && !prompt->offers_cut) {
        *end = ' ';
    }
    return el_insertstr(editor, text) == 0;
}

static void note_comment_after_tab(struct prompt *prompt, const char *line, size_t size)
{
    const size_t at = prompt->tab_at;
    prompt->tab_hides_comment =
        prompt->tab_hides_comment || (at > 0 && at < size && line[at] == '#' &&
                                      (at + 1 == size || strchr(BLANKS, line[at + 1]) != NULL));
}

static unsigned char complete_cb(EditLine *editor, int key)
{
    (void)key;
    struct prompt *prompt = read_words(editor);
    const LineInfo *line = el_line(editor);
    note_comment_after_tab(prompt, line->buffer, (size_t)(line->lastchar - line->buffer));
    const struct kvctl_command *command =
        prompt->at == 0 ? NULL : kvctl_command_find(prompt->words, (uint32_t)prompt->at);
    prompt->offer_count = 0;
    prompt->offers_cut = false;
    if (command == NULL) {
        offer_commands(prompt);
    } else if (prompt->typed[0] == '-') {
        for (enum kvctl_option option = 0; option < KVCTL_OPTIONS; option++) {
            const char *name = kvctl_option_text(option)->name;
            if (kvctl_command_knows(command, option)) {
                offer(prompt, "--", name, strlen(name));
            }
        }
    } else if (kvctl_command_knows(command, KVCTL_OPTION_ENCODING)) {
        offer_keys(prompt);
    }
    const bool done = prompt->offer_count == 0 || insert_common(editor, prompt);
    line = el_line(editor);
    prompt->tab_at = (size_t)(line->cursor - line->buffer);
    if (done) {
        return CC_REFRESH;
    }
    for (int i = 0; i < prompt->offer_count; i++) {
        printf("%s%s", i == 0 ? "\n" : "  ", prompt->offers[i]);
    }
    puts(prompt->offers_cut ? "  ..." : "");
    return CC_REDISPLAY;
}

/* ---- Lines ---- */

/* The bytes of a word as it was typed, with its quotes and backslashes. */
static size_t typed_size(const char *word)
{
    size_t size = 0;
    for (char quote = '\0';
         word[size] != '\0' && (quote != '\0' || strchr(BLANKS, word[size]) == NULL); size++) {
        if (word[size] == '\\' && quote != '\'' && word[size + 1] != '\0') {
            size++;
        } else if (word[size] == quote) {
            quote = '\0';
        } else if (quote == '\0' && (word[size] == '"' || word[size] == '\'')) {
            quote = word[size];
        }
    }
    return size;
}

/* Cut off a comment. False: the line has an operator of the shell, which would be taken for a
 * key. */
static bool read_as_shell(char *line)
{
    static const char *const operators[] = {">",   ">>",   "|",  "<", "<<", "<<<", "2>",
                                            "2>>", "2>&1", "&>", ";", "&",  "&&",  "||"};
    for (char *word = line + strspn(line, BLANKS); *word != '\0'; word += strspn(word, BLANKS)) {
        const size_t size = typed_size(word);
        if (size == 1 && *word == '#') {
            *word = '\0';
            break;
        }
        if (memmem(word, size, "\xc2\xa0", 2) != NULL && memchr(word, '#', size) != NULL &&
            strcspn(word, "'\"\\") >= size) {
            fputs("kvctl: a word has both # and a no-break space, so nothing was run; use a plain "
                  "space, or quotes\n",
                  stderr);
            return false;
        }
        for (size_t i = 0; i < sizeof operators / sizeof operators[0]; i++) {
            if (size == strlen(operators[i]) && strncmp(word, operators[i], size) == 0) {
                fprintf(stderr,
                        "kvctl: this prompt is not a shell, so nothing was run; use %s in a "
                        "shell, or write '%s' in quotes to pass it as text\n",
                        operators[i], operators[i]);
                return false;
            }
        }
        word += size;
    }
    return true;
}

/* False: it says to end. */
static bool run_line(struct prompt *prompt, const char *typed)
{
    char *line = memcpy(kv_alloc(strlen(typed) + 1), typed, strlen(typed) + 1);
    note_comment_after_tab(prompt, typed, strlen(typed));
    if (prompt->tab_hides_comment) {
        fputs(
            "kvctl: a tab stood before #, and here a tab completes words, so nothing was run; use "
            "a space\n",
            stderr);
    }
    bool runs = !prompt->tab_hides_comment && read_as_shell(line);
    const char *doubt = runs ? kvctl_line_doubt(line) : NULL;
    if (doubt != NULL) {
        fprintf(stderr, "kvctl: nothing was run, because %s\n", doubt);
        runs = false;
    }
    tok_reset(prompt->tokenizer);
    const int result = tok_str(prompt->tokenizer, runs ? line : "", &prompt->count, &prompt->words);
    kv_free(line);
    if (result != 0) {
        fputs("kvctl: a quote is not closed\n", stderr);
        return true;
    }
    const char **words = prompt->words + (prompt->count > 0 && strcmp(prompt->words[0], "kvctl") ==
                                                                   0); /* pasted from the manual */
    if (prompt->count == 0 || words[0] == NULL) {
        return true;
    }
    if (strcmp(words[0], "exit") == 0 || strcmp(words[0], "quit") == 0) {
        return false;
    }
    update_endpoints(prompt);
    (void)kvctl_process_run_self(words);
    return true;
}

static void on_interrupt(int signal)
{
    (void)signal;
}

static void converse(EditLine *editor, struct prompt *prompt, History *lines)
{
    char file[PATH_MAX] = "";
    const char *home = getenv("HOME"), *line;
    HistEvent event;
    int size;
    if (home != NULL) {
        snprintf(file, sizeof file, "%s/.kvctl_history", home);
    }
    history(lines, &event, H_SETSIZE, HISTORY_LINES_MAX);
    history(lines, &event, H_SETUNIQUE, 1);
    history(lines, &event, H_LOAD, file);
    while ((line = el_gets(editor, &size)) != NULL || (size < 0 && errno == EINTR)) {
        /* A blank in front keeps a secret out of the history, as in shells. */
        if (line != NULL && line[0] != ' ' && line[0] != '\n') {
            history(lines, &event, H_ENTER, line);
            history(lines, &event, H_SAVE, file);
        }
        if (line == NULL) {
            putchar('\n');
        } else if (!run_line(prompt, line)) {
            return;
        }
        prompt->tab_at = 0;
        prompt->tab_hides_comment = false;
    }
    putchar('\n');
}

enum kvctl_exit kvctl_prompt(const struct kvctl_options *options)
{
    if (options->endpoints != NULL) {
        setenv("KV_ENDPOINTS", options->endpoints, 1);
    } else if (options->cluster != NULL) {
        unsetenv("KV_ENDPOINTS");
        setenv("KV_CLUSTER", options->cluster, 1);
    }
    if (options->identity != NULL) {
        setenv("KV_IDENTITY", options->identity, 1);
    }
    setlocale(LC_CTYPE, "C.UTF-8"); /* as keys and values are, whatever the user's is */
    sigaction(SIGINT, &(struct sigaction){.sa_handler = on_interrupt}, NULL);
    signal(SIGTERM, SIG_DFL);
    kvctl_restore_sigpipe();
    struct prompt prompt = {.tokenizer = tok_init(NULL)};
    History *lines = history_init();
    EditLine *editor = el_init("kvctl", stdin, stdout, stderr);
    if (prompt.tokenizer == NULL || lines == NULL || editor == NULL) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE, "out of memory for the prompt");
    }
    el_set(editor, EL_CLIENTDATA, &prompt);
    el_set(editor, EL_EDITOR, "emacs");
    el_set(editor, EL_SIGNAL, 1);
    el_set(editor, EL_HIST, history, lines);
    el_set(editor, EL_PROMPT, prompt_cb);
    el_set(editor, EL_RPROMPT, hint_cb);
    el_set(editor, EL_ADDFN, "kv-complete", "complete a word", complete_cb);
    el_set(editor, EL_ADDFN, "kv-space", "end a word", space_cb);
    el_set(editor, EL_BIND, "^I", "kv-complete", NULL);
    el_set(editor, EL_BIND, " ", "kv-space", NULL);
    el_set(editor, EL_BIND, "^R", "em-inc-search-prev", NULL);
    puts("Tab completes commands, options and keys; 'help' lists the commands, 'exit' quits.");
    prompt.scout = follow_endpoints(options);
    converse(editor, &prompt, lines);
    kvctl_follow_end();
    el_end(editor);
    history_end(lines);
    tok_end(prompt.tokenizer);
    return KVCTL_EXIT_OK;
}
