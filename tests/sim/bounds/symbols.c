/* SPDX-License-Identifier: Apache-2.0 */
/* symbols: see the header. dladdr would not do, because it knows no static functions. */
#include "tests/sim/bounds/symbols.h"

#include <fcntl.h>
#include <link.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

static const char *map_program(void)
{
    struct stat facts;
    const int fd = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return NULL;
    }
    const void *file = fstat(fd, &facts) != 0
                           ? MAP_FAILED
                           : mmap(NULL, (size_t)facts.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    (void)close(fd);
    return file == MAP_FAILED ? NULL : file;
}

const char *symbols_function_at(const void *address)
{
    static const char *file;
    file = file != NULL ? file : map_program();
    if (file == NULL) {
        return "?";
    }
    const ElfW(Ehdr) *head = (const void *)file;
    const ElfW(Shdr) *sections = (const void *)(file + head->e_shoff);
    const uintptr_t wanted = (uintptr_t)address - (getauxval(AT_ENTRY) - head->e_entry);
    for (const ElfW(Shdr) *table = sections; table < sections + head->e_shnum; table++) {
        const ElfW(Sym) *symbols = (const void *)(file + table->sh_offset);
        const size_t count = table->sh_type == SHT_SYMTAB ? table->sh_size / sizeof *symbols : 0;
        for (size_t i = 0; i < count; i++) {
            if (ELF64_ST_TYPE(symbols[i].st_info) == STT_FUNC &&
                wanted - symbols[i].st_value < symbols[i].st_size) {
                return file + sections[table->sh_link].sh_offset + symbols[i].st_name;
            }
        }
    }
    return "?";
}
