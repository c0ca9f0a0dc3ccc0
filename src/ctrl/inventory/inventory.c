#include "ctrl/inventory/inventory.h"

#include "base/array.h"

void inventory_release(struct inventory *inv)
{
    mem_free(inv->machines);
    mem_free(inv->mounts);
    mem_free(inv->events);
    *inv = (struct inventory){0};
}

const struct inventory_machine *inventory_machine(const struct inventory *inv, uint64_t node)
{
    if (!inv)
        return NULL;
    unsigned at = ARRAY_SEARCH(inv->machines, inv->n_machines, node, node);
    return at < inv->n_machines && inv->machines[at].node == node ? &inv->machines[at] : NULL;
}

const struct inventory_mount *inventory_mount(const struct inventory *inv, uint64_t client)
{
    if (!inv)
        return NULL;
    unsigned at = ARRAY_SEARCH(inv->mounts, inv->n_mounts, client, client);
    return at < inv->n_mounts && inv->mounts[at].client == client ? &inv->mounts[at] : NULL;
}

const char *inventory_host(const struct inventory *inv, uint64_t node)
{
    const struct inventory_machine *m = inventory_machine(inv, node);
    return m ? m->name.host : "";
}
