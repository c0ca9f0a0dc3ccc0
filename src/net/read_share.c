#include "net/read_share.h"

bool read_share_allows(struct read_share *s, uint64_t *last_round, uint64_t now_us)
{
    uint64_t round = s->rounds + 1;
    if (!s->since_us)
        s->since_us = now_us;
    if (s->resumed && *last_round == round)
        return false;
    s->ran_out = now_us - s->since_us > READ_SHARE_US;
    if (!s->ran_out)
        *last_round = round;
    return !s->ran_out;
}

void read_share_end_turn(struct read_share *s)
{
    if (s->since_us)
        *s = (struct read_share){.rounds = s->rounds + !s->ran_out, .resumed = s->ran_out};
}
