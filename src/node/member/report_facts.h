/* The facts in a node's report that are no metrics (ctrl/plan/plan.h). */
#ifndef RGKV_NODE_REPORT_FACTS_H
#define RGKV_NODE_REPORT_FACTS_H

#include "node/node.h"

/* Fills the facts of the node into `to`, and those of each replica into the same position of `replicas`. */
void report_facts(const struct node *n, struct arena *a, struct ctrl_report_replica *replicas, struct ctrl_report *to);

#endif
