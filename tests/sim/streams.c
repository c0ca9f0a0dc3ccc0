#include "tests/sim/sim.h"

static struct prng stream_of(uint64_t seed, const char *name, uint64_t number)
{
    const uint64_t of[] = {seed, number};
    struct prng p;
    prng_init(&p, hash64_seeded(bytes_of(of, sizeof(of)), hash64(bytes_str(name))));
    return p;
}

struct prng sim_stream(const struct sim *s, const char *name, uint64_t number)
{
    return stream_of(s->seed, name, number);
}

void sim_streams_init(struct sim *s)
{
#define X(name) s->streams.name = sim_stream(s, #name, 0);
    SIM_STREAMS(X)
#undef X
}

static struct {
    const char *name;
    bool is_always_true;
} choices[] = {{"has caches"},       {"has credentials"}, {"has files"},   {"has growth"},  {"has usage"},
               {"has verification"}, {"has watches"},     {"has extents"}, {"has volumes"}, {"has prehistory"},
               {"has holds"},        {"has snapshots"},   {"has exports"}};

bool sim_insist_on(const char *workload)
{
    for (unsigned i = 0; i < ARRAY_LEN(choices); i++)
        if (strcmp(choices[i].name + strlen("has "), workload) == 0) {
            choices[i].is_always_true = true;
            return true;
        }
    return false;
}

bool sim_one_in(uint64_t seed, const char *name, unsigned n)
{
    for (unsigned i = 0; i < ARRAY_LEN(choices); i++)
        if (choices[i].is_always_true && strcmp(choices[i].name, name) == 0)
            return true;
    struct prng p = stream_of(seed, name, 0);
    return prng_chance(&p, 1, n);
}

uint64_t sim_below(const struct sim *s, const char *name, uint64_t number, uint64_t below)
{
    struct prng p = sim_stream(s, name, number);
    return prng_below(&p, below);
}

uint64_t sim_between(const struct sim *s, const char *name, uint64_t min, uint64_t max)
{
    return min + sim_below(s, name, 0, max - min + 1);
}
