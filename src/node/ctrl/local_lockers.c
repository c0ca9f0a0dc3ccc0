#include "node/ctrl/local_lockers.h"

#include <stdlib.h>

struct local_locker {
    uint64_t conn, client;
    struct buf line;
};

void local_lockers_greeted(struct local_lockers *l, const struct node_input *hello)
{
    if (!strstr(hello->message->hello.version, HELLO_LOCKS_LOCAL) || !hello->addr)
        return;
    /* Without the port, all connections of a mount have the same line. The client id stays secret. */
    const char *port = strrchr(hello->addr, ':');
    struct buf line = {0};
    buf_printf(&line, "  %.*s", port ? (int)(port - hello->addr) : (int)ADDR_BYTES_MAX, hello->addr);
    if (hello->key_name)
        buf_printf(&line, ", key %s", hello->key_name);
    buf_printf(&line, ": it has -o locks=local\n");
    local_lockers_conn_closed(l, hello->conn);
    ARRAY_RESERVE_ONE(l->all, l->n, l->cap);
    l->all[l->n++] = (struct local_locker){hello->conn, hello->message->hello.client, line};
}

void local_lockers_conn_closed(struct local_lockers *l, uint64_t conn)
{
    for (unsigned i = 0; i < l->n; i++)
        if (l->all[i].conn == conn) {
            buf_release(&l->all[i].line);
            l->all[i] = l->all[--l->n];
            return;
        }
}

static int compare_lines(const void *a, const void *b)
{
    const struct local_locker *x = a, *y = b;
    int order = bytes_cmp(buf_bytes(&x->line), buf_bytes(&y->line));
    return order ? order : (x->client > y->client) - (x->client < y->client);
}

void local_lockers_print(struct local_lockers *l, struct buf *out)
{
    if (!l->n)
        return;
    qsort(l->all, l->n, sizeof(l->all[0]), compare_lines);
    buf_printf(out, "\nmounts whose locks do not hold across machines\n");
    for (unsigned i = 0; i < l->n; i++)
        if (!i || compare_lines(&l->all[i - 1], &l->all[i]))
            buf_put(out, buf_bytes(&l->all[i].line));
}

void local_lockers_release(struct local_lockers *l)
{
    for (unsigned i = 0; i < l->n; i++)
        buf_release(&l->all[i].line);
    mem_free(l->all);
    *l = (struct local_lockers){0};
}
