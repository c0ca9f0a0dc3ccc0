#include "fuse/cli/setup/standing.h"

/* One copy is enough, because its group may need the vote, even while the machine is leaving. */
static bool has_listed_copy(const struct host_node *node, const struct ctrl_view *v)
{
    struct ctrl_group g;
    for (unsigned i = 0; ctrl_view_group_at(v, i, &g); i++)
        for (unsigned k = 0; k < node->n_members; k++) {
            const struct ctrl_member *m = ctrl_member_find(g.members, g.n, node->members[k]);
            if (m && m->node == node->id)
                return true;
        }
    return false;
}

enum standing standing_of(const struct host_node *node, const struct ctrl_view *v, const char *role)
{
    if (node->cluster != v->cluster)
        return STANDING_FOREIGN;
    if (!role[0] || !strcmp(role, "removed"))
        return STANDING_UNLISTED;
    if (!node->n_members)
        return STANDING_LISTED;
    /* The view may be older than the role. */
    return strcmp(role, "spare") != 0 && has_listed_copy(node, v) ? STANDING_LISTED : STANDING_REPLACED;
}
