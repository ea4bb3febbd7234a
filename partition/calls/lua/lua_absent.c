/* SPDX-License-Identifier: Apache-2.0 */
/* lua_absent: the Lua process of a build without Lua or libseccomp, which only says so. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "partition/calls/lua/lua_frame.h"
#include "partition/calls/lua/lua_process.h"

#define READ_BYTES 4096

void lua_process_maybe_run(int argc, char **argv)
{
    const kv_slice why = kv_slice_of_text("this kvd was built without Lua; install the development "
                                          "files of Lua 5.4 and libseccomp, and build it again");
    struct kv_buffer message = {0};
    char ignored[READ_BYTES];
    if (argc != 2 || strcmp(argv[1], LUA_PROCESS_OPTION) != 0) {
        return;
    }
    lua_message_begin(&message);
    lua_message_add(&message, (struct lua_frame){LUA_FRAME_UNABLE, .second = why});
    lua_message_seal(&message);
    (void)!write(STDIN_FILENO, message.data, message.size);
    while (read(STDIN_FILENO, ignored, sizeof ignored) > 0) { /* The node must finish sending. */
    }
    _exit(EXIT_SUCCESS);
}
