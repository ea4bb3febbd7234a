/* SPDX-License-Identifier: Apache-2.0 */
/* properties: the syntax of Java's property files, for 'kvctl import' and 'kvbench -P'. Bytes
 * outside ASCII pass as they are, and an escaped character becomes UTF-8.
 * [java.util.Properties.load] */
#ifndef CLIENT_FORMAT_PROPERTIES_H
#define CLIENT_FORMAT_PROPERTIES_H

#include "multicast/base/bytes.h"

#define FORMAT_PROPERTY_ESCAPE_ERROR                                                               \
    "a \\u lacks its four hex digits, or the other half of its character; write a backslash as "   \
    "\\\\"

enum format_property {
    FORMAT_PROPERTY_FOUND,
    FORMAT_PROPERTY_SECTION, /* found, but it looks like "[name]" of an INI file */
    FORMAT_PROPERTY_BAD_ESCAPE
};

/* These two take a line from format_input_line. An empty line counts as a comment. */
bool format_property_is_comment(kv_slice line);
bool format_property_is_continued(kv_slice line);

/* Append the text's first line and those that continue it. Returns their size in the text; 0: they
 * do not end there, and more text may follow. */
size_t format_property_join(kv_slice text, bool is_last, struct kv_buffer *ret);

/* Append the name and the value of a joined line, without their escapes. */
enum format_property format_property_split(kv_slice line, struct kv_buffer *ret_name,
                                           struct kv_buffer *ret_value);

#endif
