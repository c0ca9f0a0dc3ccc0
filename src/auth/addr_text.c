#include "auth/addr_text.h"

#include "ctrl/text/text.h"

struct addr_list addr_list_of_view(const struct ctrl_view *v)
{
    struct addr_list l = {0};
    for (unsigned i = 0; i < v->n_controllers; i++)
        addr_list_add(&l, v->controllers[i].addr);
    return l;
}

void addr_list_print(const struct addr_list *l, struct buf *out)
{
    for (unsigned i = 0; i < l->n; i++)
        buf_printf(out, "%s%s", i ? "," : "", l->addrs[i]);
}

bool addr_list_parse(struct bytes text, struct addr_list *ret_l)
{
    struct addr_list l = {0};
    struct buf unused = {0};
    bool valid = !ctrl_parse_addrs(text, l.addrs, MEMBERS_MAX, &l.n, &unused) && l.n;
    buf_release(&unused);
    if (valid)
        *ret_l = l;
    return valid;
}
