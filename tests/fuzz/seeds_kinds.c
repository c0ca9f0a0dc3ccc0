/* One short input for each kind of gaps.h. A file is named by its hash, so it never replaces another in a corpus. */
#include <stdlib.h>

#include "tests/fuzz/gaps.h"
#include "tests/fuzz/seeds.h"
#include "tests/unit/wire_random.h"

#define BYTES_MAX 800u
#define DRAWS_MAX 200000u

struct writer {
    const char *dir;
    enum corpus corpus;
    unsigned gaps;
    struct prng prng;
    struct arena arena;
    unsigned draws;
};

static struct writer writer_for(const char *dir, enum corpus corpus)
{
    struct writer w = {.dir = dir, .corpus = corpus, .gaps = gaps_count(corpus, NULL)};
    prng_init(&w.prng, 1);
    return w;
}

/* Returns true while another random input is needed. */
static bool draw(struct writer *w)
{
    arena_release(&w->arena);
    if (w->draws++ < DRAWS_MAX)
        return w->gaps > 0;
    (void)fprintf(stderr, "tests/unit/wire_random.c must also make these kinds:\n");
    gaps_count(w->corpus, stderr);
    exit(1);
}

/* The input has been noted already. */
static void write_if_new(struct writer *w, uint8_t choice, struct bytes input)
{
    unsigned gaps = gaps_count(w->corpus, NULL);
    if (gaps < w->gaps)
        seed_write(w->dir, "kind", (unsigned)hash64(input), choice, input);
    w->gaps = gaps;
}

static void offer_msg(struct writer *w, const struct msg *m)
{
    struct buf frame = {0};
    msg_encode(m, &frame);
    if (frame.len <= BYTES_MAX) {
        gaps_note_msg(m);
        write_if_new(w, (uint8_t)(m->kind - 1), buf_bytes(&frame));
    }
    buf_release(&frame);
}

static void offer_report(struct writer *w, bool fields, enum directory_fact fact)
{
    struct ctrl_report_directory d = {fact, .used_bytes = 9, .limit_bytes = 10, .name = "d"};
    const struct ctrl_report_replica replica = {.gid = 1, .fork = {1, 2, 3}, .n_directories = 1, .directories = &d};
    struct msg m = {.kind = MSG_POLL, .poll = {.fields = fields, .has_report = true}};
    d.snapshot[0] = fact == DIRECTORY_ROLLBACK ? 's' : 0;
    m.poll.report = (struct ctrl_report){.node = 1, .n_replicas = 1, .replicas = &replica, .format = FORMAT_NEWEST};
    m.poll.report.old_copies = &(struct old_copy){.gid = 2};
    m.poll.report.n_old_copies = 1;
    offer_msg(w, &m);
}

void frame_kind_seeds(const char *dir)
{
    struct writer w = writer_for(dir, CORPUS_FRAME);
    struct msg m = {.kind = MSG_KV_REQUEST};
    for (unsigned i = 0; sample_request(i, &m.kv_request.request); i++)
        offer_msg(&w, &m);
    m = (struct msg){.kind = MSG_VIEW,
                     .view = {.changed = true, .view = {.format = FORMAT_MACHINES, .n_controllers = 2}}};
    m.view.view.controllers[1].non_voter = true;
    offer_msg(&w, &m);
    for (unsigned i = 0; i < 2 * DIRECTORY_FACT_COUNT; i++)
        offer_report(&w, i % 2, i / 2);
    while (draw(&w)) {
        random_msg(&w.prng, 1 + w.draws % (MSG_KIND_COUNT - 1), &w.arena, &m);
        offer_msg(&w, &m);
        msg_release(&m);
        m = (struct msg){.kind = MSG_ADMIN_REQUEST};
        random_ctrl_command(&w.prng, &w.arena, &m.admin_request.command);
        if (is_admin_request(m.admin_request.command.op))
            offer_msg(&w, &m);
    }
}

static void offer_kv_command(struct writer *w, const struct kv_command *c)
{
    struct blob *payload = kv_command_encode(c);
    if (payload->len <= BYTES_MAX) {
        gaps_note_kv_command(c);
        write_if_new(w, command_choice(payload), blob_bytes(payload));
    }
    blob_unref(payload);
}

static void offer_ctrl_command(struct writer *w, const struct ctrl_command *c)
{
    struct blob *payload = ctrl_command_encode(c);
    if (payload->len <= BYTES_MAX) {
        gaps_note_ctrl_command(c);
        write_if_new(w, command_choice(payload), blob_bytes(payload));
    }
    blob_unref(payload);
}

void command_kind_seeds(const char *dir)
{
    struct writer w = writer_for(dir, CORPUS_COMMAND);
    struct kv_command kv = {.kind = KV_REQUEST};
    struct ctrl_command ctrl;
    for (unsigned i = 0; sample_request(i, &kv.request); i++)
        if (!kv_op_reads(kv.request.op))
            offer_kv_command(&w, &kv);
    for (uint64_t format = FORMAT_FIRST; format <= FORMAT_NEWEST; format++) {
        offer_kv_command(&w, &(struct kv_command){.kind = KV_FORMAT, .epoch = format});
        offer_ctrl_command(&w, &(struct ctrl_command){.op = CTRL_FORMAT, .epoch = format});
    }
    while (draw(&w)) {
        random_kv_command(&w.prng, &w.arena, &kv);
        offer_kv_command(&w, &kv);
        random_ctrl_command(&w.prng, &w.arena, &ctrl);
        offer_ctrl_command(&w, &ctrl);
    }
}

void manifest_kind_seeds(const char *dir)
{
    struct writer w = writer_for(dir, CORPUS_MANIFEST);
    struct manifest *m = mem_alloc(sizeof *m);
    while (draw(&w)) {
        struct buf file = {0};
        random_manifest(&w.prng, m);
        manifest_encode(m, &file);
        if (file.len <= BYTES_MAX) {
            gaps_note_manifest(m);
            write_if_new(&w, 0, buf_bytes(&file));
        }
        buf_release(&file);
    }
    mem_free(m);
}
