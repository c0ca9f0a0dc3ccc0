#include "server/memory_limit.h"

/* The last eighth is for the growth between two checks. */
static bool is_near_budget(const struct memory_limit *m)
{
    size_t resident = 0;
    return m->budget_bytes && uv_resident_set_memory(&resident) == 0 &&
           resident > m->budget_bytes - m->budget_bytes / 8;
}

static void trim_work(struct pool_job *j) { mem_give_back(); }

/* Memory that is in use cannot be trimmed, and each attempt locks the loop's heap for a moment. */
static void trim_done(struct pool_job *j)
{
    struct memory_limit *m = CONTAINER_OF(j, memory_limit, trim);
    m->trimming = false;
    if (is_near_budget(m))
        m->next_trim_us += MEMORY_LIMIT_PAUSE_US;
}

void memory_limit_check(struct memory_limit *m, uint64_t now_us)
{
    if (m->trimming || now_us < m->next_trim_us || !is_near_budget(m))
        return;
    m->trimming = true;
    m->next_trim_us = now_us;
    m->trim = (struct pool_job){.work = trim_work, .done = trim_done};
    pool_run(m->pool, &m->trim);
}
