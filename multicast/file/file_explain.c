/* SPDX-License-Identifier: Apache-2.0 */
/* file_explain: see file.h. In a container, neither the working directory nor the user is obvious,
 * so the text names both. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "multicast/file/file.h"

/* A message shows at most this much of the obstacle's path, to leave room for the failure
 * itself. */
#define SHOWN_BYTES_MAX 160

/* The path itself if it cannot be used, and else the nearest directory above it that exists. */
static bool find_obstacle(const char *path, struct file_path *ret, struct stat *ret_about)
{
    struct file_path here;
    if (path[0] == '/') {
        (void)snprintf(ret->text, sizeof ret->text, "%s", path);
    } else if (getcwd(here.text, sizeof here.text) == NULL ||
               file_path_join(ret, here.text, path, NULL) != STATUS_OK) {
        return false;
    }
    if (stat(ret->text, ret_about) == 0 && access(ret->text, R_OK | W_OK) != 0) {
        return true;
    }
    while (strcmp(ret->text, "/") != 0 && file_path_parent(&here, ret->text, NULL) == STATUS_OK) {
        if (realpath(here.text, ret->text) == NULL) {
            *ret = here;
        } else if (stat(ret->text, ret_about) == 0) {
            return true;
        }
    }
    return false;
}

static struct file_error remedy_for(const char *path, int code)
{
    struct file_error remedy = {""};
    struct file_path obstacle;
    struct stat about;
    if ((code != EACCES && code != EROFS) || !find_obstacle(path, &obstacle, &about)) {
        return remedy;
    }
    const unsigned user = geteuid();
    if (code == EROFS) {
        (void)snprintf(remedy.text, sizeof remedy.text,
                       "; mount a volume that user %u can write at %.*s, or choose another path",
                       user, SHOWN_BYTES_MAX, obstacle.text);
    } else if (about.st_uid == user) {
        (void)snprintf(remedy.text, sizeof remedy.text,
                       "; %.*s has mode %03o; give its owner, user %u, access with chmod u+rwX",
                       SHOWN_BYTES_MAX, obstacle.text, about.st_mode & ACCESSPERMS, user);
    } else {
        (void)snprintf(
            remedy.text, sizeof remedy.text,
            "; %.*s belongs to user %u, but this program runs as user %u; choose another "
            "path, or hand it over with chown -R %u:%u (for a bind mount, on the host)",
            SHOWN_BYTES_MAX, obstacle.text, (unsigned)about.st_uid, user, user,
            (unsigned)getegid());
    }
    return remedy;
}

struct file_error file_explain(const char *path, int code)
{
    struct file_error explained;
    char text[128] = "";
    (void)file_fail(&explained, STATUS_IO, "%s%s", strerror_r(code, text, sizeof text),
                    remedy_for(path, code).text);
    return explained;
}
