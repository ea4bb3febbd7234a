/* SPDX-License-Identifier: Apache-2.0 */
/* test_imports: the forbidden imports of a shared object, which may be any bytes. */
#include <link.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "partition/calls/calls_imports.h"
#include "tests/support/cases.h"

#define SYMBOLS_MAX 16

struct object {
    ElfW(Ehdr) head;
    ElfW(Shdr) sections[2];
    ElfW(Sym) symbols[SYMBOLS_MAX];
    char names[256];
};

/* The object defines the names that begin with a plus sign, and imports the others. */
static struct object object_with(const char *const *names)
{
    struct object object = {.head = {.e_shoff = offsetof(struct object, sections),
                                     .e_shentsize = sizeof object.sections[0],
                                     .e_shnum = 2},
                            .sections = {{.sh_type = SHT_STRTAB,
                                          .sh_offset = offsetof(struct object, names),
                                          .sh_size = sizeof object.names},
                                         {.sh_type = SHT_DYNSYM,
                                          .sh_offset = offsetof(struct object, symbols),
                                          .sh_size = sizeof object.symbols}}};
    size_t at = 1;
    for (size_t i = 0; names[i] != NULL; i++) {
        const bool is_defined = names[i][0] == '+';
        const char *name = names[i] + is_defined;
        object.symbols[i].st_name = (uint32_t)at;
        object.symbols[i].st_shndx = is_defined ? 1 : SHN_UNDEF;
        memcpy(object.names + at, name, strlen(name) + 1);
        at += strlen(name) + 1;
    }
    return object;
}

/* The copy is unaligned and ends with its allocation, so that a sanitizer sees a stray read. */
static const char *imports_of(const struct object *object, size_t size)
{
    static char found[CALLS_IMPORTS_BYTES];
    uint8_t *copy = malloc(size + 1);
    assert_non_null(copy);
    memcpy(copy + 1, object, size);
    calls_imports_find(kv_slice_of(copy + 1, size), found);
    free(copy);
    return found;
}

CASE(each_forbidden_import_is_named_once_as_in_the_source)
{
    const struct object object = object_with(
        (const char *[]){"memcpy", "time", "+rand", "timegm", "__printf_chk", "__snprintf_chk",
                         "open", "__open64_2", "fopen64", "_Znwm", "abort", NULL});
    assert_string_equal(imports_of(&object, sizeof object), "time printf open fopen new");
}

CASE(each_name_gets_a_warning_even_from_a_later_version)
{
    char warning[CALLS_IMPORTS_WARNING_BYTES];
    const char *names = "time novel";
    assert_true(calls_imports_next_warning(&names, warning));
    assert_non_null(strstr(warning, "'time'"));
    assert_non_null(strstr(warning, "use kv_call_time_us"));
    assert_true(calls_imports_next_warning(&names, warning));
    assert_non_null(strstr(warning, "'novel'"));
    assert_false(calls_imports_next_warning(&names, warning));
}

CASE(only_imports_that_make_replicas_differ_are_refused_and_a_file_can_allow_them)
{
    char refusal[CALLS_IMPORTS_REFUSAL_BYTES];
    assert_false(calls_imports_refuse("malloc printf exit pthread_once novel", refusal));
    assert_true(calls_imports_refuse("malloc connect time", refusal));
    assert_non_null(strstr(refusal, "'connect'"));
    assert_true(calls_imports_refuse("tls_get_addr", refusal));
    const struct object object =
        object_with((const char *[]){"time", "+kv_allows_imports", "rand", NULL});
    assert_string_equal(imports_of(&object, sizeof object), "");
}

CASE(a_truncated_file_imports_nothing)
{
    const struct object object = object_with((const char *[]){"time", NULL});
    for (size_t size = 0; size < sizeof object; size++) {
        assert_string_equal(imports_of(&object, size), "");
    }
}

CASE(a_name_must_end_within_its_table)
{
    struct object object = object_with((const char *[]){"time", NULL});
    object.sections[0].sh_size = 1 + strlen("time");
    assert_string_equal(imports_of(&object, sizeof object), "");
}

CASE(no_wrong_offset_or_size_leads_outside_the_file)
{
    static const uint64_t wrong[] = {0,          1,         sizeof(struct object), INT32_MAX,
                                     UINT32_MAX, INT64_MAX, UINT64_MAX - 7,        UINT64_MAX};
    for (size_t at = 0; at < offsetof(struct object, names); at += 2) {
        for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
            struct object object = object_with((const char *[]){"time", NULL});
            memcpy((uint8_t *)&object + at, &wrong[i], sizeof wrong[i]);
            const char *found = imports_of(&object, sizeof object);
            assert_true(found[0] == '\0' || strcmp(found, "time") == 0);
        }
    }
}

CASES_MAIN(NULL, NULL)
