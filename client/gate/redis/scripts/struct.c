/* SPDX-License-Identifier: Apache-2.0 */
/* struct: the library of that name in Redis, which Debian does not package. */
#include <ctype.h>
#include <endian.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>

#include "client/gate/redis/scripts/lua_internal.h"

#define INTEGER_BYTES_MAX 32

/* A format string, at one of its fields. */
struct layout {
    lua_State *lua;
    const char *rest;
    bool big_endian;
    size_t alignment;
    char type;
    size_t size;    /* 0: the data decide */
    size_t padding; /* before the field */
};

static struct layout layout_of(lua_State *lua)
{
    return (struct layout){.lua = lua,
                           .rest = luaL_checkstring(lua, 1),
                           .big_endian = BYTE_ORDER == BIG_ENDIAN,
                           .alignment = 1};
}

static size_t take_count(struct layout *layout, size_t usual)
{
    uint64_t count = isdigit((uint8_t)*layout->rest) ? 0 : usual;
    for (; isdigit((uint8_t)*layout->rest); layout->rest++) {
        count = 10 * count + (uint64_t)(*layout->rest - '0');
        luaL_argcheck(layout->lua, count <= INT_MAX, 1, "integral size overflow");
    }
    return count;
}

static void take_settings(struct layout *layout)
{
    while (*layout->rest != '\0' && strchr(" <>!", *layout->rest) != NULL) {
        const char setting = *layout->rest++;
        if (setting == '!') {
            layout->alignment = take_count(layout, sizeof(double));
            luaL_argcheck(layout->lua, layout->alignment > 0 && powerof2(layout->alignment), 1,
                          "alignment is not a power of 2");
        } else if (setting != ' ') {
            layout->big_endian = setting == '>';
        }
    }
}

/* Moves to the field that follows `offset` bytes of data. False: there is none. */
static bool next_field(struct layout *layout, size_t offset)
{
    static const char types[] = "sxcbBhHiIflLTd";
    static const uint8_t sizes[] = {0, 1, 1, 1, 1, 2, 2, 4, 4, 4, 8, 8, 8, 8};
    take_settings(layout);
    layout->type = *layout->rest;
    if (layout->type == '\0') {
        return false;
    }
    layout->rest++;
    const char *known = strchr(types, layout->type);
    if (known == NULL) {
        return luaL_argerror(
            layout->lua, 1,
            lua_pushfstring(layout->lua, "invalid format option '%c'", layout->type));
    }
    layout->size = sizes[known - types];
    if (strchr("ciI", layout->type) != NULL) {
        layout->size = take_count(layout, layout->size);
    }
    const size_t width = layout->type == 'c' ? 1 : MAX(layout->size, 1);
    luaL_argcheck(layout->lua, width <= INTEGER_BYTES_MAX, 1,
                  "integral size is larger than limit of 32");
    const size_t unit = MIN(width, layout->alignment);
    layout->padding = (unit - (offset & (unit - 1))) & (unit - 1);
    return true;
}

union number {
    float single;
    uint32_t single_bits;
    double real;
    uint64_t bits;
};

static uint64_t bits_of(char type, double real)
{
    if (type == 'f') {
        return (union number){.single = (float)real}.single_bits;
    }
    if (type == 'd') {
        return (union number){.real = real}.bits;
    }
    if (real < 0) {
        return (uint64_t)(int64_t)MAX(real, -0x1p63);
    }
    return real < 0x1p64 ? (uint64_t)real : 0;
}

/* Return the bit position that a byte of the field has in the number. */
static size_t shift_of(const struct layout *layout, size_t byte)
{
    return CHAR_BIT * (layout->big_endian ? layout->size - 1 - byte : byte);
}

static void add_bits(luaL_Buffer *packed, const struct layout *layout, uint64_t bits)
{
    for (size_t i = 0; i < layout->size; i++) {
        const size_t shift = shift_of(layout, i);
        luaL_addchar(packed, shift < 64 ? bits >> shift : 0);
    }
}

static double number_at(const struct layout *layout, const char *data)
{
    uint64_t bits = 0;
    for (size_t i = 0; i < layout->size; i++) {
        const size_t shift = shift_of(layout, i);
        bits |= shift < 64 ? (uint64_t)(uint8_t)data[i] << shift : 0;
    }
    if (layout->type == 'f') {
        return (double)(union number){.single_bits = (uint32_t)bits}.single;
    }
    if (layout->type == 'd') {
        return (union number){.bits = bits}.real;
    }
    if (isupper((uint8_t)layout->type) || layout->size == 0) {
        return (double)bits;
    }
    const uint64_t sign = UINT64_C(1) << (CHAR_BIT * MIN(layout->size, sizeof bits) - 1);
    return (double)(int64_t)((bits ^ sign) - sign);
}

static int pack(lua_State *lua)
{
    struct layout layout = layout_of(lua);
    luaL_Buffer packed;
    int argument = 1;
    lua_pushnil(lua); /* so that the buffer's pieces are never taken for arguments */
    luaL_buffinit(lua, &packed);
    for (size_t offset = 0; next_field(&layout, offset); offset += layout.padding + layout.size) {
        add_bits(&packed, &(struct layout){.size = layout.padding}, 0);
        argument += layout.type != 'x';
        if (layout.type != 'c' && layout.type != 's') {
            add_bits(&packed, &layout,
                     layout.type == 'x' ? 0
                                        : bits_of(layout.type, luaL_checknumber(lua, argument)));
            continue;
        }
        size_t size = 0;
        const char *text = luaL_checklstring(lua, argument, &size);
        luaL_argcheck(lua, size >= layout.size, argument, "string too short");
        if (layout.size == 0) {
            layout.size = size + (layout.type == 's');
        }
        luaL_addlstring(&packed, text, layout.size);
    }
    luaL_pushresult(&packed);
    return 1;
}

enum { UNPACK_ARGUMENTS = 3 };

/* The size of a "c0" is the previous result, which it replaces. */
static size_t pop_size(lua_State *lua)
{
    luaL_argcheck(lua, lua_gettop(lua) > UNPACK_ARGUMENTS && lua_isnumber(lua, -1), 1,
                  "format 'c0' needs a previous size");
    const double size = lua_tonumber(lua, -1);
    lua_pop(lua, 1);
    return size >= 0 && size < INT_MAX ? (size_t)size : INT_MAX;
}

static int unpack(lua_State *lua)
{
    struct layout layout = layout_of(lua);
    size_t size = 0;
    const char *data = luaL_checklstring(lua, 2, &size);
    const lua_Integer first = luaL_optinteger(lua, 3, 1);
    luaL_argcheck(lua, first > 0, 3, "offset must be 1 or greater");
    lua_settop(lua, UNPACK_ARGUMENTS);
    size_t offset = (size_t)first - 1;
    for (; next_field(&layout, offset); offset += layout.size) {
        offset += layout.padding;
        luaL_argcheck(lua, offset <= size, 2, "data string too short");
        if (layout.type == 's') {
            layout.size = strnlen(data + offset, size - offset) + 1;
        } else if (layout.type == 'c' && layout.size == 0) {
            layout.size = pop_size(lua);
        }
        luaL_argcheck(lua, layout.size <= size - offset, 2, "data string too short");
        luaL_checkstack(lua, 2, "too many results");
        if (layout.type == 'c' || layout.type == 's') {
            lua_pushlstring(lua, data + offset, layout.size - (layout.type == 's'));
        } else if (layout.type != 'x') {
            lua_pushnumber(lua, number_at(&layout, data + offset));
        }
    }
    lua_pushnumber(lua, (double)offset + 1);
    return lua_gettop(lua) - UNPACK_ARGUMENTS;
}

static int measure(lua_State *lua)
{
    struct layout layout = layout_of(lua);
    size_t offset = 0;
    for (; next_field(&layout, offset); offset += layout.padding + layout.size) {
        luaL_argcheck(lua, layout.size > 0 || strchr("cs", layout.type) == NULL, 1,
                      "options 'c0' - 's' have undefined sizes");
    }
    lua_pushnumber(lua, (double)offset);
    return 1;
}

int script_open_struct(lua_State *lua)
{
    static const luaL_Reg functions[] = {
        {"pack", pack}, {"unpack", unpack}, {"size", measure}, {NULL, NULL}};
    luaL_register(lua, "struct", functions);
    return 1;
}
