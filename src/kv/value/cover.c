#include "kv/value/cover.h"

void cover_init(struct cover *c, struct chunk_span open)
{
    c->limit = open.to;
    c->n = open.from > 0;
    c->pieces[0] = (struct chunk_span){0, open.from};
}

bool cover_add(struct cover *c, struct chunk_span s)
{
    if (s.to >= c->limit)
        c->limit = MIN(c->limit, s.from);
    if (s.from >= MIN(s.to, c->limit))
        return true;
    uint32_t at = 0;
    while (at < c->n && c->pieces[at].to < s.from)
        at++;
    uint32_t end = at;
    for (; end < c->n && c->pieces[end].from <= s.to; end++)
        s = (struct chunk_span){MIN(s.from, c->pieces[end].from), MAX(s.to, c->pieces[end].to)};
    if (end == at && c->n == COVER_PIECES_MAX)
        return false;
    memmove(&c->pieces[at + 1], &c->pieces[end], (c->n - end) * sizeof(c->pieces[0]));
    c->n = c->n + 1 - (end - at);
    c->pieces[at] = s;
    return true;
}

struct chunk_span cover_gap(const struct cover *c, struct chunk_span s)
{
    s.to = MIN(s.to, c->limit);
    for (const struct chunk_span *p = c->pieces; p < c->pieces + c->n && p->from < s.to; p++) {
        if (p->from <= s.from)
            s.from = MAX(s.from, p->to);
        else
            s.to = p->from;
    }
    return s;
}
