/* Each teller has one transfer and a few reads in flight. Reads are frequent only around the steps of transactions. */
#include "client/cache/caching.h"
#include "tests/sim/txns/model.h"

#define BOOKS_IN_FAULTS 6u
#define BOOKS_AFTER_FAULTS 3u
#define CACHE_BYTES (1u << 20)
#define BUSY_US 20000u
#define BUSY_READ_GAP_US 6000u
#define READ_GAP_US 200000u
#define READ_TIMEOUT_US 100000u /* A read that waits must not keep its teller from reading other accounts. */
#define CALM_US 1000000u
#define END_US 40000000u

static uint64_t draw(struct sim *s, uint64_t below) { return prng_below(&s->bank->prng, below); }

static void step_later(struct sim *s, unsigned teller, unsigned slot, uint64_t delay_us)
{
    unsigned who = SIM_MACHINES_MAX + s->bank->tellers[teller]->index;
    sim_at(s, 1 + delay_us, (struct sim_event){.kind = SIM_BANK, .who = who, .from = teller, .replica = slot});
}

/* ---- requests ---- */

static void submit(struct sim *s, unsigned teller, unsigned slot, const struct kv_request *q, uint64_t timeout_us)
{
    struct sim_caller *c = s->bank->tellers[teller];
    struct sim_op *o = &c->ops[slot];
    struct client_request r = {.kind = CLIENT_KV, .tag = o, .kv = q};
    r.deadline_us = timeout_us ? s->now_us + timeout_us : 0;
    s->bank->errands[teller][slot].began_at = ++s->bank->moment;
    o->busy = true;
    o->id = client_submit(c->client, &r, s->now_us);
    caller_drain(s, c);
}

void teller_submit(struct sim *s, unsigned teller, unsigned slot, const struct kv_request *q, uint64_t timeout_us)
{
    s->bank->errands[teller][slot] = (struct errand){0};
    submit(s, teller, slot, q, timeout_us);
}

void teller_transfer(struct sim *s, unsigned teller, unsigned accounts, unsigned conditions, uint64_t timeout_us)
{
    struct book *book = newest_book(s->bank);
    struct buf data = {0};
    unsigned i = book_add_transfer(s, book, teller, accounts, conditions);
    struct kv_request q = book_request(book, i, &data);
    sim_trace(s, "teller %u: transfer %u of book %u, accounts %x, conditions %x", teller, i, book->number, accounts,
              conditions);
    s->bank->errands[teller][SLOT_TRANSFER] = (struct errand){.book = book, .op = q.op, .index = i};
    submit(s, teller, SLOT_TRANSFER, &q, timeout_us);
    buf_release(&data);
}

static void teller_read(struct sim *s, unsigned teller, unsigned slot, struct errand read, uint64_t timeout_us)
{
    const struct book *book = read.book;
    struct kv_request q = {.op = read.op, .length = read.op == KV_GET ? DATA_BYTES_MAX : 0};
    if (read.op == KV_LIST)
        q.key = bytes_str(book->dirs[read.index]);
    else
        q.key = bytes_str(read.op == KV_GET ? book->accounts[read.index] : book->receipts[read.index]);
    s->bank->errands[teller][slot] = read;
    submit(s, teller, slot, &q, timeout_us);
}

void bank_done(struct sim *s, struct sim_caller *c, struct sim_op *o, const struct client_effect *e)
{
    struct sim_bank *b = s->bank;
    unsigned teller = c->index - b->tellers[0]->index;
    struct errand *errand = &b->errands[teller][o - c->ops];
    errand->err = e->err;
    if (!errand->book)
        return;
    if (kv_op_reads(errand->op)) {
        book_check_read(s, teller, errand, e);
        return;
    }
    sim_trace(s, "teller %u: transfer %u of book %u: %s", teller, errand->index, errand->book->number,
              rgkv_err_name(e->err));
    book_check_outcome(s, errand->book, errand->index, e->err);
    errand->book->is_read = true;
    b->busy_until_us = MAX(b->busy_until_us, s->now_us + BUSY_US);
    s->counts.txns_committed += !e->err && errand->op == KV_TXN;
    s->counts.txns_refused += e->err == RGKV_CONDITION;
    s->counts.txns_unknown += e->err == RGKV_UNKNOWN && errand->op == KV_TXN;
}

/* ---- the random workload ---- */

static void open_book(struct sim *s, unsigned teller)
{
    uint32_t shards[ACCOUNTS];
    for (unsigned a = 0; a < ACCOUNTS; a++)
        shards[a] = (uint32_t)draw(s, s->nshards);
    book_new(s, shards)->is_read = draw(s, 3) == 0;
    teller_transfer(s, teller, ALL_ACCOUNTS, 0, 0);
}

/* An engine gets its first view with its first request. */
static bool has_view(struct sim *s, unsigned teller)
{
    const struct ctrl_view *v = client_view(s->bank->tellers[teller]->client);
    if (!v)
        teller_submit(s, teller, SLOT_TRANSFER, &(struct kv_request){.op = KV_STAT, .key = bytes_str("bank")}, 0);
    return v;
}

static void transfer_something(struct sim *s, unsigned teller)
{
    struct sim_bank *b = s->bank;
    const struct book *book = b->n_books ? newest_book(b) : NULL;
    if (!has_view(s, teller) || (book && book->transfers[0].outcome == RGKV_PENDING))
        return;
    if (!book || book->transfers[0].outcome || book->n_transfers == BOOK_TRANSFERS) {
        if (b->n_books < b->books_max)
            open_book(s, teller);
        return;
    }
    unsigned accounts = 1 + (unsigned)draw(s, ALL_ACCOUNTS);
    unsigned conditions = draw(s, 2) ? (unsigned)draw(s, ALL_ACCOUNTS + 1) : 0;
    uint64_t longest_us = draw(s, 2) ? 20000 : 2000000;
    teller_transfer(s, teller, accounts, conditions, draw(s, 3) ? 0 : 1 + draw(s, longest_us));
}

static void read_something(struct sim *s, unsigned teller, unsigned slot)
{
    struct sim_bank *b = s->bank;
    struct errand read = {.book = newest_book(b), .op = KV_GET, .index = (unsigned)draw(s, ACCOUNTS)};
    unsigned choice = (unsigned)draw(s, 8);
    if (choice == 0) { /* Around the newest transfer, so that a cache may hold the absence of the next receipt. */
        read.op = KV_STAT;
        read.index = (read.book->n_transfers + BOOK_TRANSFERS - 2 + (unsigned)draw(s, 3)) % BOOK_TRANSFERS;
    } else if (choice == 1) {
        read.op = KV_LIST;
        read.index %= DIR_ACCOUNTS;
    }
    if (read.book->is_read)
        teller_read(s, teller, slot, read, READ_TIMEOUT_US);
}

void bank_event(struct sim *s, const struct sim_event *e)
{
    struct sim_bank *b = s->bank;
    unsigned teller = e->from, slot = e->replica;
    struct sim_caller *c = b->tellers[teller];
    bool may_begin = !c->ops[slot].busy && (!c->idle || b->after_faults);
    if (!b->reads_on)
        return;
    if (slot != SLOT_TRANSFER) {
        if (may_begin && b->n_books)
            read_something(s, teller, slot);
        step_later(s, teller, slot, draw(s, s->now_us < b->busy_until_us ? BUSY_READ_GAP_US : READ_GAP_US));
        return;
    }
    if (may_begin && b->transfers_on)
        transfer_something(s, teller);
    step_later(s, teller, slot, draw(s, b->gap_us));
}

/* ---- faults at the steps ---- */

void bank_frame_sent(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    struct sim_bank *b = s->bank;
    if (p->msg.kind != MSG_KV_REQUEST || p->msg.kv_request.request.op != KV_TXN_STEP)
        return;
    b->busy_until_us = MAX(b->busy_until_us, s->now_us + BUSY_US);
    s->counts.txn_steps++;
    if (!s->faults_on)
        return;
    if (draw(s, 1000) < b->late_permille) {
        struct sim_event again = {.kind = SIM_FRAME, .who = to, .from = from, .parcel = p};
        p->refs++;
        sim_at(s, draw(s, draw(s, 2) ? 100000 : 6000000), again);
    }
    struct sim_machine *victim = &s->machines[draw(s, 2) ? from : to];
    if (draw(s, 1000) < b->strike_permille && victim->node)
        machine_end_soon(s, victim, draw(s, 2));
}

/* ---- the phases ---- */

void bank_new(struct sim *s)
{
    struct sim_bank *b = s->bank = mem_zalloc(sizeof(*b));
    b->prng = sim_stream(s, "bank", 0);
    b->reads_on = true;
    b->gap_us = READ_GAP_US;
    for (unsigned i = 0; i < TELLERS; i++) {
        b->tellers[i] = caller_add(s);
        b->tellers[i]->of_bank = true;
        if (s->caches && i < TELLERS - 1)
            client_cache_set(b->tellers[i]->client, &(struct cache_options){.bytes_max = CACHE_BYTES}, s->now_us);
        caller_drain(s, b->tellers[i]);
        for (unsigned slot = 0; slot < SIM_OPS_MAX; slot++)
            step_later(s, i, slot, 0);
    }
}

void bank_begin(struct sim *s)
{
    bank_new(s);
    struct sim_bank *b = s->bank;
    b->transfers_on = true;
    b->books_max = BOOKS_IN_FAULTS;
    b->gap_us = UINT64_C(200000) << draw(s, 3);
    b->late_permille = draw(s, 2) ? (unsigned)draw(s, 1000) : 0;
    b->strike_permille = draw(s, 2) ? (unsigned)draw(s, 30) : 0;
}

void bank_run_calm(struct sim *s)
{
    struct sim_bank *b = s->bank;
    b->after_faults = true;
    b->books_max = b->n_books + BOOKS_AFTER_FAULTS;
    b->gap_us = READ_GAP_US;
    sim_until(s, s->now_us + CALM_US, NULL);
}

static unsigned parts_in(const struct kv *k, uint32_t shard)
{
    struct kv_shard_status status;
    unsigned n = 0;
    kv_shard_status(k, shard, &status);
    for (unsigned i = 0; status.state == KV_SERVING && kv_txn_at(k, i); i++)
        n += kv_txn_at(k, i)->shard == shard;
    return n;
}

unsigned open_parts(const struct sim *s, uint32_t shard)
{
    struct node_replica_info r;
    unsigned n = 0;
    for (unsigned i = 0; i < s->n_machines; i++)
        for (unsigned k = 0; s->machines[i].node && node_replica_info(s->machines[i].node, k, &r); k++)
            if (r.kv && machine_leads(&s->machines[i], r.gid))
                n += parts_in(r.kv, shard);
    return n;
}

bool no_part_is_open(struct sim *s)
{
    for (uint32_t shard = 0; shard < s->nshards; shard++)
        if (open_parts(s, shard))
            return false;
    return true;
}

bool transfers_have_outcomes(struct sim *s)
{
    for (unsigned i = 0; i < TELLERS; i++)
        if (s->bank->tellers[i]->ops[SLOT_TRANSFER].busy)
            return false;
    return true;
}

static bool tellers_are_quiet(struct sim *s)
{
    for (unsigned i = 0; i < TELLERS; i++)
        if (!caller_quiet(s->bank->tellers[i]))
            return false;
    return true;
}

static void await(struct sim *s, bool (*over)(struct sim *s), const char *failure)
{
    if (!over(s) && !sim_until(s, s->now_us + END_US, over) && !over(s))
        sim_fail(s, "%s", failure);
}

/* Returns the number of its entries. */
static unsigned read_book(struct sim *s, struct book *book)
{
    static_assert(ACCOUNTS <= SIM_OPS_MAX, "one teller reads all accounts at once");
    unsigned n = 0;
    for (unsigned a = 0; a < ACCOUNTS; a++)
        teller_read(s, TELLERS - 1, a, (struct errand){.book = book, .op = KV_GET, .index = a}, 0);
    await(s, tellers_are_quiet, "an account cannot be read at the end");
    for (unsigned a = 0; a < ACCOUNTS; a++)
        n += book->longest[a].n;
    return n;
}

void bank_end(struct sim *s)
{
    struct sim_bank *b = s->bank;
    b->reads_on = b->transfers_on = false;
    await(s, tellers_are_quiet, "a transfer has no outcome");
    await(s, no_part_is_open, "a transaction does not end");
    for (unsigned i = 0; i < b->n_books && !s->failed; i++) {
        /* A transfer with an unknown outcome may still happen, so two reads in a row must agree. */
        for (unsigned before = UINT32_MAX, now; !s->failed && (now = read_book(s, b->books[i])) != before;)
            before = now;
        if (!b->books[i]->is_lost)
            book_check_final(s, b->books[i]);
    }
    for (unsigned i = 0; i < TELLERS; i++) {
        client_cache_set(b->tellers[i]->client, &(struct cache_options){0}, s->now_us);
        caller_drain(s, b->tellers[i]);
    }
}

void bank_free(struct sim_bank *b)
{
    if (!b)
        return;
    for (unsigned i = 0; i < b->script.n_recorded; i++)
        sim_parcel_unref(b->script.recorded[i].parcel);
    for (unsigned i = 0; i < b->n_books; i++)
        mem_free(b->books[i]);
    mem_free(b->books);
    mem_free(b);
}
