/* SPDX-License-Identifier: Apache-2.0 */
/* calls_imports: see the header. Every offset of the file is checked, and every structure is
 * copied out, because it need not be aligned. */
#include "partition/calls/calls_imports.h"

#include <link.h>
#include <stdio.h>
#include <string.h>

/* No forbidden function has a longer name. */
#define SYMBOL_BYTES 64

/* In a list of imports, this and a name stand for a writable static variable. */
#define VARIABLE "static:"
#define UNNAMED  "?"

#define DIFFERS  "so replicas may differ, and a restart may change stored values; "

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

struct object {
    kv_slice file, sections, section_names;
    uint16_t machine;
};

struct symbols {
    kv_slice entries, names;
};

static bool read_section(const struct object *object, uint64_t index, ElfW(Shdr) * ret)
{
    return read_entry(object->sections, index, ret, sizeof *ret);
}

static kv_slice bytes_of_section(const struct object *object, uint64_t index)
{
    ElfW(Shdr) section;
    return read_section(object, index, &section)
               ? part_of(object->file, section.sh_offset, section.sh_size)
               : (kv_slice){0};
}

/* Return the table of this type, which is empty if the file has none. */
static struct symbols symbols_of(const struct object *object, uint32_t type)
{
    ElfW(Shdr) table;
    for (uint64_t i = 0; read_section(object, i, &table); i++) {
        if (table.sh_type == type) {
            return (struct symbols){bytes_of_section(object, i),
                                    bytes_of_section(object, table.sh_link)};
        }
    }
    return (struct symbols){0};
}

/* ---- Static variables ---- */

static bool begins_with(const char *text, const char *front)
{
    return strncmp(text, front, strlen(front)) == 0;
}

/* The loader writes the other writable sections, and a procedure does not. */
static bool holds_variables(const struct object *object, const ElfW(Shdr) * section)
{
    const char *name = symbol_at(object->section_names, section->sh_name);
    return (section->sh_flags & SHF_WRITE) != 0 &&
           (section->sh_type == SHT_PROGBITS || section->sh_type == SHT_NOBITS) &&
           !begins_with(name, ".data.rel.ro") && !begins_with(name, ".got") &&
           !has_word(".tm_clone_table .ctors .dtors .jcr .eh_frame .plt", kv_slice_of_text(name));
}

/* The start-up code has a flag at the beginning of .bss. C++, sanitizers and profilers have some
 * objects of their own. */
static bool is_of_toolchain(const char *name, const ElfW(Sym) * symbol, const ElfW(Shdr) * section)
{
    static const char *const fronts[] = {"__dso_handle", "__TMC_",         "__do_",  "__EH_",
                                         "DW.ref.",      "_ZStL8__ioinit", "__gcov", "__llvm",
                                         "__prof",       "__odr_asan",     "__asan", "___asan",
                                         "__sancov",     "__unnamed_"};
    bool is_known = begins_with(name, "completed.") && symbol->st_value == section->sh_addr;
    for (size_t i = 0; i < sizeof fronts / sizeof *fronts; i++) {
        is_known |= begins_with(name, fronts[i]);
    }
    return is_known;
}

/* Return the name of the first variable, which may be empty, or NULL. */
static const char *find_named_variable(const struct object *object, struct symbols symbols)
{
    ElfW(Sym) symbol;
    ElfW(Shdr) section;
    for (uint64_t i = 0; read_entry(symbols.entries, i, &symbol, sizeof symbol); i++) {
        const char *name = symbol_at(symbols.names, symbol.st_name);
        const unsigned type = ELF64_ST_TYPE(symbol.st_info);
        if ((type == STT_OBJECT || type == STT_TLS) && symbol.st_size > 0 &&
            read_section(object, symbol.st_shndx, &section) && holds_variables(object, &section) &&
            !is_of_toolchain(name, &symbol, &section)) {
            return name;
        }
    }
    return NULL;
}

/* A source file's name precedes its local symbols, and is stripped with them. The linker makes up
 * names that are empty or those of object files, and the start-up code has its own. */
static bool has_local_symbols(struct symbols symbols)
{
    ElfW(Sym) symbol;
    for (uint64_t i = 0; read_entry(symbols.entries, i, &symbol, sizeof symbol); i++) {
        const char *name = symbol_at(symbols.names, symbol.st_name);
        const size_t size = strlen(name);
        if (ELF64_ST_TYPE(symbol.st_info) == STT_FILE && size > strlen(".o") &&
            !begins_with(name + size - strlen(".o"), ".o") && !begins_with(name, "crt")) {
            return true;
        }
    }
    return false;
}

/* Return whether x86-64 code reads an address within the section, other than its first. */
static bool is_read_past_start(const struct object *object, const ElfW(Shdr) * data)
{
    ElfW(Shdr) section;
    for (uint64_t i = 0; object->machine == EM_X86_64 && read_section(object, i, &section); i++) {
        const bool is_code = (section.sh_flags & SHF_EXECINSTR) != 0;
        const kv_slice code = is_code ? bytes_of_section(object, i) : (kv_slice){0};
        for (size_t end = 1 + sizeof(int32_t); end <= code.size; end++) {
            int32_t distance;
            memcpy(&distance, code.data + end - sizeof distance, sizeof distance);
            const uint64_t offset = section.sh_addr + end + (uint64_t)distance - data->sh_addr;
            const bool is_relative = (code.data[end - sizeof distance - 1] & 0xc7) == 0x05;
            if (is_relative && offset > 0 && offset < data->sh_size) {
                return true;
            }
        }
    }
    return false;
}

/* A stripped file has only its sections to judge by. The toolchain takes one word of .data, and a
 * byte of .bss that is padded to a word. A small variable can hide in that padding. */
static bool has_unnamed_variable(const struct object *object)
{
    ElfW(Shdr) section;
    for (uint64_t i = 0; read_section(object, i, &section); i++) {
        if (holds_variables(object, &section) &&
            (section.sh_size > sizeof(void *) ||
             (section.sh_type == SHT_NOBITS && is_read_past_start(object, &section)))) {
            return true;
        }
    }
    return false;
}

/* Begin the list with a variable of the file, if it has any. */
static void add_variable(const struct object *object, char list[CALLS_IMPORTS_BYTES])
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";
    const struct symbols symbols = symbols_of(object, SHT_SYMTAB);
    const char *name = find_named_variable(object, symbols);
    if (name == NULL && !has_local_symbols(symbols) && has_unnamed_variable(object)) {
        name = "";
    }
    if (name != NULL) {
        int size = 0;
        while (name[size] != '\0' && strchr(letters, name[size]) != NULL) {
            size++;
        }
        snprintf(list, CALLS_IMPORTS_BYTES, VARIABLE "%.*s", size > 0 ? size : 1,
                 size > 0 ? name : UNNAMED);
    }
}

void calls_imports_find(kv_slice file, char ret[CALLS_IMPORTS_BYTES])
{
    ElfW(Ehdr) head;
    ElfW(Sym) symbol;
    ret[0] = '\0';
    if (!read_entry(file, 0, &head, sizeof head) || head.e_shentsize != sizeof(ElfW(Shdr))) {
        return;
    }
    struct object object = {
        .file = file,
        .sections = part_of(file, head.e_shoff, (uint64_t)head.e_shnum * head.e_shentsize),
        .machine = head.e_machine};
    object.section_names = bytes_of_section(&object, head.e_shstrndx);
    add_variable(&object, ret);
    const struct symbols symbols = symbols_of(&object, SHT_DYNSYM);
    for (uint64_t i = 0; read_entry(symbols.entries, i, &symbol, sizeof symbol); i++) {
        const char *text = symbol_at(symbols.names, symbol.st_name);
        if (symbol.st_shndx == SHN_UNDEF) {
            add_if_forbidden(text, ret);
        } else if (strcmp(text, "kv_allows_imports") == 0) {
            ret[0] = '\0';
            return;
        }
    }
}

static void warn_of_variable(const char *name, size_t size, char ret[CALLS_IMPORTS_WARNING_BYTES])
{
    static const char advice[] =
        DIFFERS "keep state in rows, and declare constants const, also their pointers";
    if (begins_with(name, UNNAMED)) {
        snprintf(ret, CALLS_IMPORTS_WARNING_BYTES,
                 "is stripped, and seems to have a writable static variable, %s", advice);
    } else {
        snprintf(ret, CALLS_IMPORTS_WARNING_BYTES, "has the writable static variable '%.*s', %s",
                 (int)(size < SYMBOL_BYTES ? size : SYMBOL_BYTES), name, advice);
    }
}

bool calls_imports_next_warning(const char **names, char ret[CALLS_IMPORTS_WARNING_BYTES])
{
    const char *name = *names;
    const size_t size = word_size(name);
    if (size == 0) {
        return false;
    }
    *names = name + size + (name[size] == ' ');
    if (begins_with(name, VARIABLE)) {
        warn_of_variable(name + strlen(VARIABLE), size - strlen(VARIABLE), ret);
        return true;
    }
    const size_t row = row_of(kv_slice_of(name, size));
    snprintf(ret, CALLS_IMPORTS_WARNING_BYTES, "uses '%.*s', %s",
             (int)(size < SYMBOL_BYTES ? size : SYMBOL_BYTES), name,
             row < FORBIDDEN_COUNT ? forbidden[row].advice : "which kv_procedure.h forbids");
    return true;
}

bool calls_imports_refuse(const char *names, char ret[CALLS_IMPORTS_REFUSAL_BYTES])
{
    char warning[CALLS_IMPORTS_WARNING_BYTES];
    for (const char *name = names; calls_imports_next_warning(&names, warning); name = names) {
        const size_t row = row_of(kv_slice_of(name, word_size(name)));
        if (begins_with(name, VARIABLE) ||
            (row < FORBIDDEN_COUNT && !forbidden[row].is_deterministic)) {
            snprintf(ret, CALLS_IMPORTS_REFUSAL_BYTES,
                     "%s; or, if no such import or variable decides a result, add the line "
                     "'KV_ALLOW_IMPORTS;' to the file's source",
                     warning);
            return true;
        }
    }
    return false;
}
