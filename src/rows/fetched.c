#include "rows/fetched.h"

#include <utlist.h>

#define RESULTS_MAX 16u /* A lookup visits each result. */

struct fetched_job {
    uint64_t number;
    struct buf result; /* Empty: the job still runs. */
    struct fetched_job *prev, *next;
};

/* ---- fields ---- */

size_t fetched_field_begin(struct buf *result)
{
    buf_put_le32(result, 0);
    return result->len;
}

void fetched_field_end(struct buf *result, size_t at)
{
    le_write(result->data + at - sizeof(uint32_t), result->len - at, sizeof(uint32_t));
}

void fetched_field_put(struct buf *result, struct bytes content)
{
    buf_put_le32(result, (uint32_t)content.len);
    buf_put(result, content);
}

static struct bytes field_take(struct reader *r)
{
    struct bytes content = read_bytes(r, read_le32(r));
    ASSERT(r->ok);
    return content;
}

/* ---- jobs ---- */

void fetched_expect(struct fetched *f, uint64_t job)
{
    struct fetched_job *j = mem_zalloc(sizeof(*j));
    j->number = job;
    DL_PREPEND(f->jobs, j);
}

static void job_free(struct fetched *f, struct fetched_job *j)
{
    DL_DELETE(f->jobs, j);
    buf_release(&j->result);
    mem_free(j);
}

static void keep_newest(struct fetched *f, unsigned results_max)
{
    struct fetched_job *j, *next;
    size_t results = 0, bytes = 0;
    DL_FOREACH_SAFE(f->jobs, j, next) {
        bytes += j->result.len;
        if (j->result.len && (++results > results_max || bytes > FETCHED_BYTES_MAX))
            job_free(f, j);
    }
}

void fetched_arrived(struct fetched *f, uint64_t job, struct buf *result)
{
    struct fetched_job *j;
    DL_SEARCH_SCALAR(f->jobs, j, number, job);
    if (j && !result->len) {
        job_free(f, j);
    } else if (j) {
        j->result = *result;
        *result = (struct buf){0};
        DL_DELETE(f->jobs, j);
        DL_PREPEND(f->jobs, j);
        keep_newest(f, RESULTS_MAX);
    }
}

void fetched_drop_arrived(struct fetched *f) { keep_newest(f, 0); }

void fetched_clear(struct fetched *f)
{
    while (f->jobs)
        job_free(f, f->jobs);
}

/* ---- reading ---- */

bool fetched_next(struct fetched_cursor *c)
{
    if (!c->rows.rest.len)
        return false;
    c->key = field_take(&c->rows);
    c->value = field_take(&c->rows);
    return true;
}

static bool result_seek(struct bytes result, struct bytes from, bool unresolved, struct fetched_cursor *ret_c)
{
    for (struct reader r = reader_of(result); r.rest.len;) {
        const bool is_unresolved = read_u8(&r);
        struct bytes first = field_take(&r), rows = field_take(&r), end = field_take(&r);
        if (is_unresolved != unresolved || bytes_cmp(from, first) < 0 || bytes_cmp(from, end) >= 0)
            continue;
        *ret_c = (struct fetched_cursor){.rows = reader_of(rows), .end = end};
        for (struct fetched_cursor ahead = *ret_c; fetched_next(&ahead) && bytes_cmp(ahead.key, from) < 0;)
            ret_c->rows = ahead.rows;
        return true;
    }
    return false;
}

bool fetched_seek(const struct fetched *f, struct bytes from, bool unresolved, struct fetched_cursor *ret_c)
{
    for (const struct fetched_job *j = f->jobs; j; j = j->next)
        if (result_seek(buf_bytes(&j->result), from, unresolved, ret_c))
            return true;
    return false;
}
