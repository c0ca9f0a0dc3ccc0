#include "tests/fuzz/gaps.h"

/* An enum without a name for its last value is a range in a switch. A value that is added after it is then an error. */
#pragma GCC diagnostic error "-Wswitch"

#define VALUES 256u /* Every kind is below this. */
#define FLAG_BITS 32u

/* ---- requests ---- */

enum { WITH_NOTHING, WITH_FENCE, WITH_READ_LEASE, WITH_FS_SNAPSHOT, WITH_CONFINEMENT, WITH_TOKEN, WITH_FLAG };
#define VARIANTS (WITH_FLAG + FLAG_BITS)

static uint32_t nth_op(unsigned n)
{
    for (uint32_t op = 0; op < VALUES; op++)
        if (kv_op_known(op) && !n--)
            return op;
    return 0;
}

bool sample_request(unsigned i, struct kv_request *ret_q)
{
    unsigned variant = i % VARIANTS;
    *ret_q = (struct kv_request){.op = nth_op(i / VARIANTS),
                                 .key = bytes_str("d/f"),
                                 .flags = variant >= WITH_FLAG ? 1u << (variant - WITH_FLAG) : 0,
                                 .fence = bytes_str(variant == WITH_FENCE ? "fence" : ""),
                                 .lease = bytes_str(variant == WITH_READ_LEASE ? "lease" : ""),
                                 .fs_snapshot = variant == WITH_FS_SNAPSHOT,
                                 .within = variant == WITH_CONFINEMENT};
    if (variant == WITH_TOKEN && kv_op_known(ret_q->op) && kv_op_reads(ret_q->op))
        ret_q->local = (struct kv_local_read){.token = 1, .batch = 1};
    return ret_q->op != 0;
}

/* Some formats have brought no new request. */
static bool has_request(unsigned format, bool logged)
{
    static bool found[VALUES][2];
    struct kv_request q;
    if (!found[FORMAT_FIRST][false])
        for (unsigned i = 0; sample_request(i, &q); i++) {
            found[kv_request_format(&q)][false] = true;
            found[kv_request_format(&q)][true] |= !kv_op_reads(q.op);
        }
    return found[format][logged];
}

/* ---- the values that exist ---- */

static bool is_msg_kind(unsigned v) { return v >= MSG_HELLO && v < MSG_KIND_COUNT; }
static bool is_bool(unsigned v) { return v <= 1; }
static bool is_op(unsigned v) { return kv_op_known(v); }
static bool is_logged_op(unsigned v) { return kv_op_known(v) && !kv_op_reads(v); }
static bool is_format(unsigned v) { return v >= FORMAT_FIRST && v <= FORMAT_NEWEST; }
static bool is_request_format(unsigned v) { return has_request(v, false); }
static bool is_logged_format(unsigned v) { return has_request(v, true); }
static bool is_ctrl_read(unsigned v) { return v >= CTRL_READ_CONFIG && v < CTRL_READ_COUNT; }
static bool is_ctrl_op(unsigned v) { return v >= CTRL_INIT && v <= CTRL_OP_LAST; }
static bool is_machines_action(unsigned v) { return v <= MACHINES_ACTION_LAST; }
static bool is_growth_action(unsigned v) { return v <= GROWTH_ACTION_LAST; }
static bool is_directory_fact(unsigned v) { return v < DIRECTORY_FACT_COUNT; }
static bool is_step_kind(unsigned v) { return v <= STEP_KIND_LAST; }
bool is_admin_request(enum ctrl_op op) { return ctrl_op_admin(op) || op == CTRL_TRANSFER; }
static bool is_admin_op(unsigned v) { return is_ctrl_op(v) && is_admin_request(v); }

static bool is_raft_message(unsigned v)
{
    switch ((enum raft_message_kind)v) {
    case RAFT_PRE_VOTE ... RAFT_MESSAGE_KIND_LAST:
        return true;
    }
    return false;
}

static bool is_raft_entry(unsigned v)
{
    switch ((enum raft_entry_kind)v) {
    case RAFT_NOOP ... RAFT_CONFIG:
        return true;
    }
    return false;
}

static bool is_kv_command(unsigned v)
{
    switch ((enum kv_command_kind)v) {
    case KV_REQUEST ... KV_EVICT:
        return true;
    }
    return false;
}

/* ---- the topics ---- */

#define TOPICS(X)                                                                                                      \
    X(MESSAGE, CORPUS_FRAME, is_msg_kind, "a message of enum msg_kind")                                                \
    X(RAFT_MESSAGE, CORPUS_FRAME, is_raft_message, "a message of enum raft_message_kind")                              \
    X(RAFT_ENTRY, CORPUS_FRAME, is_raft_entry, "an entry of enum raft_entry_kind")                                     \
    X(REQUEST, CORPUS_FRAME, is_op, "a request of enum kv_op")                                                         \
    X(REQUEST_FORMAT, CORPUS_FRAME, is_request_format, "a request that needs format")                                  \
    X(ADMIN_REQUEST, CORPUS_FRAME, is_admin_op, "a request of enum ctrl_op")                                           \
    X(CTRL_READ, CORPUS_FRAME, is_ctrl_read, "a read of enum ctrl_read")                                               \
    X(VIEW_FORMAT, CORPUS_FRAME, is_format, "a view of format")                                                        \
    X(VIEW_VOTE, CORPUS_FRAME, is_bool, "a view of a controller whose non_voter is")                                   \
    X(VIEW_SHAPE, CORPUS_FRAME, is_bool, "a view whose `fields` is")                                                   \
    X(REPORT_SHAPE, CORPUS_FRAME, is_bool, "a report whose `fields` is")                                               \
    X(DIRECTORY, CORPUS_FRAME, is_directory_fact, "a report of enum directory_fact")                                   \
    X(DISGUISED_DIRECTORY, CORPUS_FRAME, is_directory_fact, "a disguised report of enum directory_fact")               \
    X(KV_COMMAND, CORPUS_COMMAND, is_kv_command, "an entry of enum kv_command_kind")                                   \
    X(LOGGED_REQUEST, CORPUS_COMMAND, is_logged_op, "an entry of enum kv_op")                                          \
    X(LOGGED_FORMAT, CORPUS_COMMAND, is_logged_format, "a logged request that needs format")                           \
    X(GROUP_SWITCH, CORPUS_COMMAND, is_format, "a group's switch to format")                                           \
    X(CTRL_COMMAND, CORPUS_COMMAND, is_ctrl_op, "an entry of enum ctrl_op")                                            \
    X(MACHINES_ACTION, CORPUS_COMMAND, is_machines_action, "an entry of enum machines_action")                         \
    X(GROWTH_ACTION, CORPUS_COMMAND, is_growth_action, "an entry of enum growth_action")                               \
    X(STEP_KIND, CORPUS_COMMAND, is_step_kind, "an entry of enum step_kind")                                           \
    X(CTRL_SWITCH, CORPUS_COMMAND, is_format, "the controller's switch to format")                                     \
    X(MANIFEST_FORMAT, CORPUS_MANIFEST, is_format, "a manifest of format")

enum topic {
#define X(name, corpus, exists, what) TOPIC_##name,
    TOPICS(X)
#undef X
};

static const struct {
    enum corpus corpus;
    bool (*exists)(unsigned value);
    const char *what;
} topics[] = {
#define X(name, corpus, exists, what) {corpus, exists, what},
    TOPICS(X)
#undef X
};

static bool seen[ARRAY_LEN(topics)][VALUES];

static void note(enum topic topic, uint64_t value)
{
    if (value < VALUES)
        seen[topic][value] = true;
}

unsigned gaps_count(enum corpus corpus, FILE *report)
{
    unsigned n = 0;
    for (size_t t = 0; t < ARRAY_LEN(topics); t++)
        for (unsigned value = 0; topics[t].corpus == corpus && value < VALUES; value++) {
            bool is_gap = !seen[t][value] && topics[t].exists(value);
            n += is_gap;
            if (is_gap && report)
                (void)fprintf(report, "no input is %s %u\n", topics[t].what, value);
        }
    return n;
}

/* ---- inputs ---- */

void gaps_note_msg(const struct msg *m)
{
    note(TOPIC_MESSAGE, m->kind);
    if (m->kind == MSG_RAFT) {
        note(TOPIC_RAFT_MESSAGE, m->raft.message.kind);
        for (unsigned i = 0; i < m->raft.message.n_entries; i++)
            note(TOPIC_RAFT_ENTRY, m->raft.message.entries[i].kind);
    } else if (m->kind == MSG_KV_REQUEST) {
        note(TOPIC_REQUEST, m->kv_request.request.op);
        note(TOPIC_REQUEST_FORMAT, kv_request_format(&m->kv_request.request));
    } else if (m->kind == MSG_ADMIN_REQUEST) {
        note(TOPIC_ADMIN_REQUEST, m->admin_request.command.op);
    } else if (m->kind == MSG_CTRL_READ) {
        note(TOPIC_CTRL_READ, m->ctrl_read.what);
    } else if (m->kind == MSG_POLL && m->poll.has_report) {
        note(TOPIC_REPORT_SHAPE, m->poll.fields);
        ARRAY_FOR_EACH(const struct ctrl_report_replica, r, m->poll.report.replicas, m->poll.report.n_replicas)
            ARRAY_FOR_EACH(const struct ctrl_report_directory, d, r->directories, r->n_directories)
                note(m->poll.fields ? TOPIC_DIRECTORY : TOPIC_DISGUISED_DIRECTORY, d->fact);
    } else if (m->kind == MSG_VIEW && m->view.changed) {
        note(TOPIC_VIEW_SHAPE, m->view.fields);
        note(TOPIC_VIEW_FORMAT, m->view.view.format);
        for (unsigned i = 0; i < m->view.view.n_controllers; i++)
            note(TOPIC_VIEW_VOTE, m->view.view.controllers[i].non_voter);
    }
}

void gaps_note_kv_command(const struct kv_command *c)
{
    note(TOPIC_KV_COMMAND, c->kind);
    if (c->kind == KV_REQUEST) {
        note(TOPIC_LOGGED_REQUEST, c->request.op);
        note(TOPIC_LOGGED_FORMAT, kv_request_format(&c->request));
    } else if (c->kind == KV_FORMAT) {
        note(TOPIC_GROUP_SWITCH, c->epoch);
    }
}

void gaps_note_ctrl_command(const struct ctrl_command *c)
{
    note(TOPIC_CTRL_COMMAND, c->op);
    if (c->op == CTRL_MACHINES || c->op == CTRL_MACHINES_STEP)
        note(TOPIC_MACHINES_ACTION, c->machines.action);
    if (ctrl_op_growth(c->op)) {
        note(TOPIC_GROWTH_ACTION, c->growth.action);
        note(TOPIC_STEP_KIND, c->growth.step.kind);
    }
    if (c->op == CTRL_FORMAT)
        note(TOPIC_CTRL_SWITCH, c->epoch);
}

void gaps_note_manifest(const struct manifest *m) { note(TOPIC_MANIFEST_FORMAT, m->format); }
