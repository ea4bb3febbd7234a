/* SPDX-License-Identifier: Apache-2.0 */
/* completion: scripts for zsh and fish, from the tables of commands and options. Each command is
 * offered the options that it knows. */
#include <string.h>

#include "client/kvctl/commands.h"

static const char *choices_of(int option)
{
    return option == KVCTL_OPTION_OUTPUT     ? "plain json table"
           : option == KVCTL_OPTION_ENCODING ? "utf8 hex base64 escape"
           : option == KVCTL_OPTION_POLICY   ? "exchange move borrow"
           : option == KVCTL_OPTION_ROLE     ? "reader writer admin gateway"
                                             : NULL;
}

/* Both shells read this as one word that means nothing. */
static void put_quoted(const char *text, FILE *file)
{
    fputc('\'', file);
    for (; *text != '\0'; text++) {
        if (*text == '\'' || *text == '\\') {
            fprintf(file, "'\\%c'", *text);
        } else {
            fputc(*text, file);
        }
    }
    fputc('\'', file);
}

static void fish_command(const struct kvctl_command *command, FILE *file)
{
    const int first = (int)strcspn(command->name, " ");
    fprintf(file, "complete -c kvctl -f -n __fish_use_subcommand -a %.*s", first, command->name);
    if (command->name[first] != '\0') {
        fprintf(file, "\ncomplete -c kvctl -n '__kvctl_is \"%.*s\\$\"' -a %s", first, command->name,
                command->name + first + 1);
    }
    fputs(" -d ", file);
    put_quoted(command->summary, file);
    fputc('\n', file);
}

void kvctl_completion_fish(FILE *file)
{
    const struct kvctl_command *command;
    fputs("# fish completion for kvctl; use: kvctl completion fish | source\n"
          "function __kvctl_is\n"
          "    commandline -opc | string join ' ' | string match -qr \"^\\S+ ($argv)( |\\$)\"\n"
          "end\n",
          file);
    for (uint32_t i = 0; (command = kvctl_command_at(i)) != NULL; i++) {
        fish_command(command, file);
    }
    for (int option = 0; option < KVCTL_OPTIONS; option++) {
        const struct kvctl_option_text *text = kvctl_option_text((enum kvctl_option)option);
        fputs("complete -c kvctl -n '__kvctl_is \"", file);
        for (uint32_t i = 0; (command = kvctl_command_at(i)) != NULL; i++) {
            if (kvctl_command_knows(command, (enum kvctl_option)option)) {
                fprintf(file, "|%s", command->name);
            }
        }
        fprintf(file, "\"' -l %s%s -d ", text->name, text->argument == NULL ? "" : " -r");
        put_quoted(text->help, file);
        if (choices_of(option) != NULL) {
            fprintf(file, " -f -a '%s'", choices_of(option));
        }
        fputc('\n', file);
    }
}

static void zsh_command(const struct kvctl_command *command, FILE *file)
{
    const int first = (int)strcspn(command->name, " ");
    fprintf(file, "    firsts+=(%.*s", first, command->name);
    if (command->name[first] != '\0') {
        fprintf(file, "); [[ $words[2] == %.*s ]] && seconds+=(%s", first, command->name,
                command->name + first + 1);
    }
    fputc(':', file);
    put_quoted(command->summary, file);
    fprintf(file, ")\n    [[ \"$words[2,3] \" == '%s '* ]] && known+=(", command->name);
    for (int option = 0; option < KVCTL_OPTIONS; option++) {
        if (kvctl_command_knows(command, (enum kvctl_option)option)) {
            fprintf(file, " --%s", kvctl_option_text((enum kvctl_option)option)->name);
        }
    }
    fputs(" )\n", file);
}

void kvctl_completion_zsh(FILE *file)
{
    const struct kvctl_command *command;
    fputs("#compdef kvctl\n# zsh completion for kvctl; use: source <(kvctl completion zsh)\n"
          "_kvctl() {\n    local -aU firsts seconds known\n    case "
          "${words[CURRENT-1]/#%-o/--output} in\n",
          file);
    for (int option = 0; option < KVCTL_OPTIONS; option++) {
        if (choices_of(option) != NULL) {
            fprintf(file, "    --%s) compadd %s; return ;;\n",
                    kvctl_option_text((enum kvctl_option)option)->name, choices_of(option));
        }
    }
    fputs("    esac\n", file);
    for (uint32_t i = 0; (command = kvctl_command_at(i)) != NULL; i++) {
        zsh_command(command, file);
    }
    fputs("    if [[ $PREFIX == -* ]]; then compadd -a known\n"
          "    elif (( CURRENT == 2 )); then _describe command firsts\n"
          "    else { (( CURRENT == 3 )) && _describe command seconds } || _files\n"
          "    fi\n}\n"
          "if [[ $funcstack[1] == _kvctl ]]; then _kvctl \"$@\"; else compdef _kvctl kvctl; fi\n",
          file);
}
