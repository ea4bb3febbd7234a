/* SPDX-License-Identifier: Apache-2.0 */
/* command_table: prints kvctl's table of commands for the tests, one JSON object for each row. */
#include "client/kvctl/cli/report.h"
#include "client/kvctl/commands.h"

int main(void)
{
    static const char *const uses[] = {[KVCTL_KEYS_UNUSED] = "unused",
                                       [KVCTL_KEYS_LISTED] = "listed",
                                       [KVCTL_KEYS_READ] = "read",
                                       [KVCTL_KEYS_WRITTEN] = "written"};
    const struct kvctl_command *command;
    for (uint32_t i = 0; (command = kvctl_command_at(i)) != NULL; i++) {
        json_t *options = json_array();
        for (enum kvctl_option option = 0; option < KVCTL_OPTIONS; option++) {
            if (kvctl_command_knows(command, option)) {
                json_array_append_new(options, json_string(kvctl_option_text(option)->name));
            }
        }
        kvctl_print_json(stdout, json_pack("{ss ss sb so}", "name", command->name, "keys",
                                           uses[command->keys], "has_table", command->has_table,
                                           "options", options));
    }
    return 0;
}
