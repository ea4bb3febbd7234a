/* SPDX-License-Identifier: Apache-2.0 */
/* The number of options has no limit: here every real option has a number above 63. */
#include <stdio.h>

#include "client/kvctl/cli/command.h"
#include "tests/support/cases.h"

static_assert(KVCTL_OPTION_OUTPUT == 64, "many_options.h comes first");

static struct kvctl_options options;

/* Parse "kvctl try --quiet OPTION [ARGUMENT]". */
static void parse(char *option, char *argument)
{
    char error[256];
    char *words[] = {"kvctl", "try", "--quiet", option, argument};
    assert_true(
        kvctl_options_parse(&options, argument == NULL ? 4 : 5, words, error, sizeof error));
}

CASE(each_switch_sets_only_itself)
{
    for (enum kvctl_option option = 0; option < KVCTL_OPTIONS; option++) {
        char word[64];
        if (kvctl_option_text(option)->argument != NULL) {
            continue;
        }
        snprintf(word, sizeof word, "--%s", kvctl_option_text(option)->name);
        parse(word, NULL);
        for (enum kvctl_option other = 0; other < KVCTL_OPTIONS; other++) {
            assert_int_equal(kvctl_given(&options, other),
                             other == option || other == KVCTL_OPTION_QUIET);
        }
    }
}

CASE(a_command_takes_only_the_options_of_its_row)
{
    static const struct kvctl_command command = {
        .name = "try", .arguments = "", .options = {KVCTL_WITH(LIMIT)}};
    parse("--limit", "7");
    assert_int_equal(options.limit, 7);
    assert_int_equal(kvctl_command_check(&command, &options), KVCTL_EXIT_OK);
    parse("--count", "7");
    assert_int_equal(kvctl_command_check(&command, &options), KVCTL_EXIT_USAGE);
    for (enum kvctl_option spare = 0; spare < KVCTL_OPTION_OUTPUT; spare++) {
        assert_false(kvctl_command_knows(&command, spare));
    }
}

CASES_MAIN(NULL, NULL)
