/* Describes a node's old copies in its report, for ctrl/repair/old_copies.h. */
#ifndef RGKV_NODE_OLD_COPY_REPORT_H
#define RGKV_NODE_OLD_COPY_REPORT_H

#include "node/node.h"

/* Lists each old copy that has files, and removes the kept copies from the report's list of replicas. */
void old_copy_report(const struct node *n, struct arena *a, struct ctrl_report *report);

#endif
