/* SPDX-License-Identifier: Apache-2.0 */
/* node_init: see the header. */
#include "multicast/config/node_init.h"

#include <unistd.h>

enum status node_init_write(const char *directory, struct file_error *error)
{
    static const char text[] = "A node may create a new cluster in this directory.\n";
    struct file_path path;
    enum status status = file_path_join(&path, directory, NODE_INIT_FILE, error);
    if (status == STATUS_OK) {
        status = file_create_directory(directory, 0750, error);
    }
    return status == STATUS_OK ? file_replace(NULL, path.text, kv_slice_of_text(text), error)
                               : status;
}

bool node_init_exists(const char *directory)
{
    struct file_path path;
    return file_path_join(&path, directory, NODE_INIT_FILE, NULL) == STATUS_OK &&
           access(path.text, F_OK) == 0;
}
