/* SPDX-License-Identifier: Apache-2.0 */
/* calls_imports: see the header. Every offset of the file is checked, and every structure is
 * copied out, because it need not be aligned. */
#include "partition/calls/calls_imports.h"

#include <link.h>
#include <stdio.h>
#include <string.h>

/* No forbidden function has a longer name. */
#define SYMBOL_BYTES 64

#define DIFFERS      "so replicas may differ, and a restart may change stored values; "

static const struct {
    const char *names;
    const char *advice;
    bool is_deterministic; /* The function is harmful, but gives every replica the same result. */
} forbidden[] = {
    {"time gettimeofday clock_gettime clock timespec_get ftime times getrusage system_clock::now "
     "steady_clock::now",
     DIFFERS "use kv_call_time_us", false},
    {"rand srand random srandom drand48 lrand48 mrand48 srand48 getrandom getentropy arc4random "
     "arc4random_buf arc4random_uniform uuid_generate uuid_generate_random random_device",
     DIFFERS "use kv_call_random", false},
    {"getenv secure_getenv setenv putenv getpid getppid gettid getuid geteuid gethostname uname "
     "getcwd sysconf",
     DIFFERS "pass the value in the argument, or keep it in a row", false},
    {"setlocale uselocale newlocale localeconv nl_langinfo strcoll strxfrm",
     DIFFERS "use functions that ignore the locale, such as strcmp", false},
    {"localtime localtime_r mktime ctime ctime_r tzset", DIFFERS "use gmtime_r and timegm", false},
    {"fopen freopen open openat creat opendir stat read pread fread fgets tmpfile mkstemp unlink "
     "remove rename mkdir dlopen",
     DIFFERS "keep data in rows, with kv_call_get and kv_call_put", false},
    {"socket connect send sendto recv recvfrom getaddrinfo gethostbyname system popen fork "
     "posix_spawn posix_spawnp execl execlp execv execve execvp syscall",
     "although every replica runs a call, perhaps more than once; let the caller do that", false},
    {"strtok gmtime asctime",
     "whose static variable all threads share; use the function that ends in _r", false},
    {"tls_get_addr", "which serves thread-local variables, " DIFFERS "keep state in rows", false},
    {"malloc calloc realloc reallocarray aligned_alloc posix_memalign strdup strndup asprintf "
     "vasprintf mmap new",
     "whose memory leaks when a call ends early or runs again; use kv_call_memory", true},
    {"pthread_create pthread_mutex_lock pthread_mutex_trylock pthread_rwlock_rdlock "
     "pthread_rwlock_wrlock pthread_spin_lock pthread_cond_wait pthread_once pthread_key_create "
     "thrd_create mtx_lock sem_wait",
     "although a call may end at any kv_call function; rows need no locks, and kv_call_again "
     "waits",
     true},
    {"exit _exit _Exit quick_exit assert_fail raise kill",
     "which ends the node; use kv_call_refuse", true},
    {"printf vprintf puts putchar",
     "whose output does not reach the node's log; use fprintf(stderr, ...)", true},
};
#define FORBIDDEN_COUNT (sizeof forbidden / sizeof forbidden[0])

/* The symbols of C++ that stand for names in that table. */
static const struct {
    const char *symbol, *name;
} mangled[] = {
    {"_Znwm", "new"},
    {"_Znam", "new"},
    {"_ZNSt6chrono3_V212system_clock3nowEv", "system_clock::now"},
    {"_ZNSt6chrono3_V212steady_clock3nowEv", "steady_clock::now"},
    {"_ZNSt13random_device9_M_getvalEv", "random_device"},
};

static size_t word_size(const char *words)
{
    const char *space = strchr(words, ' ');
    return space != NULL ? (size_t)(space - words) : strlen(words);
}

static bool has_word(const char *words, kv_slice word)
{
    while (*words != '\0') {
        const size_t size = word_size(words);
        if (kv_slice_equal(kv_slice_of(words, size), word)) {
            return true;
        }
        words += size + (words[size] == ' ');
    }
    return false;
}

/* Return the name's row of `forbidden`, or FORBIDDEN_COUNT. */
static size_t row_of(kv_slice name)
{
    size_t row = 0;
    while (row < FORBIDDEN_COUNT && !has_word(forbidden[row].names, name)) {
        row++;
    }
    return row;
}

/* Return the name in the source. With _FORTIFY_SOURCE or large files, libc's headers turn `open`
 * into `__open64_2`, and `printf` into `__printf_chk`. */
static kv_slice source_name(const char *symbol)
{
    static const char *const suffixes[] = {"_chk", "_2", "64"};
    for (size_t i = 0; i < sizeof mangled / sizeof mangled[0]; i++) {
        if (strcmp(symbol, mangled[i].symbol) == 0) {
            return kv_slice_of_text(mangled[i].name);
        }
    }
    kv_slice name = kv_slice_of_text(strncmp(symbol, "__", 2) == 0 ? symbol + 2 : symbol);
    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        const size_t size = strlen(suffixes[i]);
        if (name.size > size && memcmp(name.data + name.size - size, suffixes[i], size) == 0) {
            name.size -= size;
        }
    }
    return name;
}

/* Return that part of the bytes, or nothing if it is not wholly within them. */
static kv_slice part_of(kv_slice bytes, uint64_t offset, uint64_t size)
{
    const bool is_within = size > 0 && offset <= bytes.size && size <= bytes.size - offset;
    return is_within ? kv_slice_of(bytes.data + offset, (size_t)size) : (kv_slice){0};
}

/* Copy an entry of a table to `ret`. Return false if there is no such entry. */
static bool read_entry(kv_slice table, uint64_t index, void *ret, size_t size)
{
    if (index >= table.size / size) {
        return false;
    }
    memcpy(ret, table.data + index * size, size);
    return true;
}

/* Return the symbol's text, or an empty one if that is too long or not within the names. */
static const char *symbol_at(kv_slice names, uint64_t offset)
{
    const size_t rest = offset < names.size ? names.size - (size_t)offset : 0;
    const bool ends = rest > 0 && memchr(names.data + offset, '\0',
                                         rest < SYMBOL_BYTES ? rest : SYMBOL_BYTES) != NULL;
    return ends ? (const char *)names.data + offset : "";
}

static void add_if_forbidden(const char *symbol, char list[CALLS_IMPORTS_BYTES])
{
    const kv_slice name = source_name(symbol);
    const size_t used = strlen(list);
    if (row_of(name) < FORBIDDEN_COUNT && !has_word(list, name) &&
        used + 1 + name.size < CALLS_IMPORTS_BYTES) {
        snprintf(list + used, CALLS_IMPORTS_BYTES - used, "%s%.*s", used == 0 ? "" : " ",
                 (int)name.size, (const char *)name.data);
    }
}

void calls_imports_find(kv_slice file, char ret[CALLS_IMPORTS_BYTES])
{
    ElfW(Ehdr) head;
    ElfW(Shdr) table = {0};
    ElfW(Shdr) strings;
    ElfW(Sym) symbol;
    ret[0] = '\0';
    if (!read_entry(file, 0, &head, sizeof head) || head.e_shentsize != sizeof table) {
        return;
    }
    const kv_slice sections = part_of(file, head.e_shoff, (uint64_t)head.e_shnum * sizeof table);
    for (uint64_t i = 0; table.sh_type != SHT_DYNSYM; i++) {
        if (!read_entry(sections, i, &table, sizeof table)) {
            return;
        }
    }
    if (!read_entry(sections, table.sh_link, &strings, sizeof strings)) {
        return;
    }
    const kv_slice symbols = part_of(file, table.sh_offset, table.sh_size);
    const kv_slice names = part_of(file, strings.sh_offset, strings.sh_size);
    for (uint64_t i = 0; read_entry(symbols, i, &symbol, sizeof symbol); i++) {
        const char *text = symbol_at(names, symbol.st_name);
        if (symbol.st_shndx == SHN_UNDEF) {
            add_if_forbidden(text, ret);
        } else if (strcmp(text, "kv_allows_imports") == 0) {
            ret[0] = '\0';
            return;
        }
    }
}

bool calls_imports_next_warning(const char **names, char ret[CALLS_IMPORTS_WARNING_BYTES])
{
    const char *name = *names;
    const size_t size = word_size(name);
    if (size == 0) {
        return false;
    }
    const size_t row = row_of(kv_slice_of(name, size));
    snprintf(ret, CALLS_IMPORTS_WARNING_BYTES, "uses '%.*s', %s",
             (int)(size < SYMBOL_BYTES ? size : SYMBOL_BYTES), name,
             row < FORBIDDEN_COUNT ? forbidden[row].advice : "which kv_procedure.h forbids");
    *names = name + size + (name[size] == ' ');
    return true;
}

bool calls_imports_refuse(const char *names, char ret[CALLS_IMPORTS_REFUSAL_BYTES])
{
    char warning[CALLS_IMPORTS_WARNING_BYTES];
    for (const char *name = names; calls_imports_next_warning(&names, warning); name = names) {
        const size_t row = row_of(kv_slice_of(name, word_size(name)));
        if (row < FORBIDDEN_COUNT && !forbidden[row].is_deterministic) {
            snprintf(ret, CALLS_IMPORTS_REFUSAL_BYTES,
                     "%s; or, if no such import decides a result, add the line "
                     "'KV_ALLOW_IMPORTS;' to the file's source",
                     warning);
            return true;
        }
    }
    return false;
}
