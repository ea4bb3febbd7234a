/* SPDX-License-Identifier: Apache-2.0 */
/* calls_modules: see the header. */
#include "partition/calls/calls_modules.h"

#include <dlfcn.h>
#include <link.h>
#include <xxhash.h>

#include "multicast/file/file_stamp.h"
#include "multicast/wire/level.h"
#include "partition/calls/calls_crash.h"

#define SUFFIX ".so"

/* A file's own functions and data come before those of kvd's libraries: else a procedure that is
 * not static and is called `revoke` would run libc's. The sanitizers refuse the flag. */
#ifdef KV_SANITIZED
#define BIND_OWN_FIRST 0
#else
#define BIND_OWN_FIRST RTLD_DEEPBIND
#endif

struct calls_module {
    uint64_t hash;
    const kv_procedure *procedures;
    struct calls_module *next;
    char name[WIRE_NAME_BYTES_MAX + sizeof SUFFIX " (0123456789abcdef)"];
};

void calls_modules_open(struct calls_modules *modules, const char *data_directory)
{
    *modules = (struct calls_modules){.mutex = PTHREAD_MUTEX_INITIALIZER};
    (void)file_path_join(&modules->own, data_directory, CALLS_DIRECTORY,
                         NULL); /* the log has longer paths */
}

void calls_modules_close(struct calls_modules *modules)
{
    while (modules->loaded != NULL) {
        struct calls_module *module = modules->loaded;
        modules->loaded = module->next;
        kv_free(module);
    }
    pthread_mutex_destroy(&modules->mutex);
}

static enum status path_of(const struct calls_modules *modules, uint64_t hash,
                           struct file_path *ret, struct file_error *error)
{
    char name[sizeof "0123456789abcdef" SUFFIX];
    snprintf(name, sizeof name, "%016" PRIx64 SUFFIX, hash);
    return file_path_join(ret, modules->own.text, name, error);
}

static bool has_hash(const char *path, uint64_t hash)
{
    struct kv_buffer bytes = {0};
    const bool has = file_load(NULL, path, CALLS_FILE_BYTES_MAX, &bytes, NULL) == STATUS_OK &&
                     XXH3_64bits(bytes.data, bytes.size) == hash;
    kv_buffer_close(&bytes);
    return has;
}

/* Return whether a loaded file takes this symbol from the program. A symbol that is only in its
 * debugging data does not count. */
static bool imports(void *library, const char *symbol)
{
    struct link_map *map = NULL;
    ElfW(Addr) names = 0;
    size_t size = 0;
    if (dlinfo(library, RTLD_DI_LINKMAP, (void *)&map) != 0) {
        return true;
    }
    for (const ElfW(Dyn) *entry = map->l_ld; entry->d_tag != DT_NULL; entry++) {
        names = entry->d_tag == DT_STRTAB ? entry->d_un.d_ptr : names;
        size = entry->d_tag == DT_STRSZ ? entry->d_un.d_val : size;
    }
    names += names < map->l_addr ? map->l_addr : 0; /* Only some loaders relocate the entry. */
    const char *start = (const char *)map->l_ld + (ptrdiff_t)(names - (ElfW(Addr))map->l_ld);
    return size > 0 && memmem(start, size, symbol, strlen(symbol) + 1) != NULL;
}

const kv_procedure *calls_modules_load(const char *path, uint16_t *ret_level,
                                       struct file_error *error)
{
    void *library = dlopen(path, RTLD_NOW | RTLD_LOCAL | BIND_OWN_FIRST);
    const kv_procedure *procedures = library == NULL ? NULL : dlsym(library, "kv_procedures_1");
    if (procedures == NULL) {
        (void)file_fail(error, STATUS_INVALID, "%s",
                        library == NULL ? dlerror() : "it does not define KV_PROCEDURES");
        return NULL;
    }
    *ret_level =
        imports(library, "kv_needs_version_0_11") ? WIRE_LEVEL_BORROWING : WIRE_LEVEL_FIRST;
    return procedures;
}

/* A file that the operator has since replaced is known by its hash alone. */
static void give_name(const struct calls_files *files, struct calls_module *module)
{
    snprintf(module->name, sizeof module->name, "%016" PRIx64 SUFFIX, module->hash);
    for (uint32_t i = 0; i < files->count; i++) {
        if (files->of[i].hash == module->hash) {
            snprintf(module->name, sizeof module->name, "%s" SUFFIX " (%016" PRIx64 ")",
                     files->of[i].name, module->hash);
        }
    }
}

const kv_procedure *calls_modules_find(struct calls_modules *modules, uint64_t hash)
{
    return calls_modules_find_named(modules, hash, &(const char *){NULL});
}

const kv_procedure *calls_modules_find_named(struct calls_modules *modules, uint64_t hash,
                                             const char **ret_name)
{
    struct file_path path;
    pthread_mutex_lock(&modules->mutex);
    struct calls_module *module = modules->loaded;
    while (module != NULL && module->hash != hash) {
        module = module->next;
    }
    const kv_procedure *procedures =
        module != NULL ? module->procedures
        : path_of(modules, hash, &path, NULL) == STATUS_OK && has_hash(path.text, hash)
            ? calls_modules_load(path.text, &(uint16_t){0}, NULL)
            : NULL;
    if (module == NULL && procedures != NULL) {
        module = kv_alloc(sizeof *module);
        *module = (struct calls_module){hash, procedures, modules->loaded, ""};
        give_name(&modules->files, module);
        modules->loaded = module;
    }
    if (module != NULL) {
        *ret_name = module->name;
    }
    pthread_mutex_unlock(&modules->mutex);
    return procedures;
}

/* The loader would die of a file that is being written, or was cut short. Its table of sections
 * comes last. */
static bool is_whole(kv_slice bytes)
{
    ElfW(Ehdr) head;
    if (bytes.size < sizeof head) {
        return false;
    }
    memcpy(&head, bytes.data, sizeof head);
    return memcmp(head.e_ident, ELFMAG, SELFMAG) == 0 && head.e_shnum > 0 &&
           head.e_shoff <= bytes.size &&
           (size_t)head.e_shnum * head.e_shentsize <= bytes.size - head.e_shoff;
}

static enum status keep_copy(const struct calls_modules *modules, kv_slice bytes,
                             struct calls_file *file)
{
    const uint64_t hash = XXH3_64bits(bytes.data, bytes.size);
    struct file_error *text = &file->text;
    struct file_path path;
    enum status status = path_of(modules, hash, &path, text);
    const bool is_new = status == STATUS_OK && !has_hash(path.text, hash);
    if (is_new) {
        status = file_make_directory(NULL, modules->own.text, text);
        status = status == STATUS_OK ? file_sync_name(NULL, modules->own.text, text) : status;
        status = status == STATUS_OK ? file_replace(NULL, path.text, bytes, text) : status;
    }
    calls_suspect = (struct calls_suspect){.file = file->name};
    const kv_procedure *procedure =
        status == STATUS_OK ? calls_modules_load(path.text, &file->level, text) : NULL;
    calls_suspect.file = NULL;
    if (procedure == NULL && is_new) {
        (void)file_unlink(NULL, path.text, NULL);
    }
    file->hash = procedure == NULL ? 0 : hash;
    for (; procedure != NULL && procedure->name != NULL; procedure++) {
        const size_t used = strlen(text->text);
        snprintf(text->text + used, sizeof text->text - used, "%s%s", used == 0 ? "" : " ",
                 procedure->name);
    }
    return status;
}

static void look_at(const struct calls_modules *modules, const char *path, struct calls_file *file)
{
    struct kv_buffer bytes = {0};
    for (uint32_t i = 0; i < modules->files.count; i++) {
        if (strcmp(modules->files.of[i].name, file->name) == 0) {
            *file = modules->files.of[i];
        }
    }
    if (!file_has_changed(path, &file->stamp)) {
        return;
    }
    file->hash = 0;
    file->text.text[0] = '\0';
    if (file_load(NULL, path, CALLS_FILE_BYTES_MAX, &bytes, &file->text) !=
        STATUS_OK) { /* the text says it */
    } else if (file_has_changed(path, &(uint64_t){file->stamp}) ||
               !is_whole(kv_buffer_slice(&bytes))) {
        (void)file_fail(&file->text, STATUS_INVALID,
                        "it is not a shared object, or it is truncated");
    } else if (keep_copy(modules, kv_buffer_slice(&bytes), file) != STATUS_OK) {
        file->stamp = 0; /* the disk may have room later */
    }
    kv_buffer_close(&bytes);
}

void calls_modules_scan(struct calls_modules *modules, const char *directory)
{
    struct calls_files files = {.looks = modules->files.looks + 1};
    struct kv_buffer names = {0};
    struct file_path path;
    /* The directory may not exist yet. */
    (void)file_io_system()->list(file_io_system(), directory, &names);
    for (size_t at = 0; at < names.size;) {
        const char *name = (const char *)names.data + at;
        const size_t stem = strcspn(name, ".=");
        at += strlen(name) + 1;
        if (stem > 0 && stem <= WIRE_NAME_BYTES_MAX && strcmp(name + stem, SUFFIX) == 0 &&
            file_path_join(&path, directory, name, NULL) == STATUS_OK) {
            if (files.count == CALLS_FILES_MAX) {
                files.skipped++;
                continue;
            }
            memcpy(files.of[files.count].name, name, stem);
            look_at(modules, path.text, &files.of[files.count++]);
        }
    }
    kv_buffer_close(&names);
    pthread_mutex_lock(&modules->mutex);
    modules->files = files;
    pthread_mutex_unlock(&modules->mutex);
}

void calls_modules_files(struct calls_modules *modules, struct calls_files *ret)
{
    pthread_mutex_lock(&modules->mutex);
    *ret = modules->files;
    pthread_mutex_unlock(&modules->mutex);
}
