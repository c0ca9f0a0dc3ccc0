/* The variables of the files in /etc/default. Pure. */
#ifndef RGKV_LOOP_CONFIG_VARIABLES_H
#define RGKV_LOOP_CONFIG_VARIABLES_H

#include "base/bytes.h"

enum config_variable {
    CONFIG_NODE_OPTIONS,
    CONFIG_CONTROLLERS,
    CONFIG_MOUNT_OPTIONS,
    CONFIG_KEY,
    CONFIG_PLUGIN_OPTIONS,
    CONFIG_KUBECONFIG,
    CONFIG_BACKUP_COMMAND,
    CONFIG_BACKUP_EVERY,
    CONFIG_BACKUP_MOUNT,
    CONFIG_BACKUP_TOOL,
    CONFIG_BACKUP_REPOSITORY,
    CONFIG_BACKUP_NAME,
    CONFIG_NOTIFY_COMMAND,
    CONFIG_NOTIFY_MOUNT,
    CONFIG_VARIABLES
};

struct config_definition {
    const char *name;
    enum config_variable required; /* The main variable of this variable's file. CONFIG_VARIABLES: any file. */
    bool is_command;               /* The value is a line for a shell. */
    const char *fallback;          /* The value without an assignment, or NULL. */
};

extern const struct config_definition config_definitions[CONFIG_VARIABLES];

enum config_variable config_variable_named(struct bytes name); /* CONFIG_VARIABLES: the name is unknown. */

#endif
