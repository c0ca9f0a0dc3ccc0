/* One rule covers atomicity, caches and acknowledgements: once a transfer has been acknowledged or read anywhere, every
 * read that begins later has it. */
#include <stdio.h>

#include "tests/sim/snapshots/model.h"
#include "tests/sim/txns/model.h"

static bool has(unsigned set, unsigned i) { return set >> i & 1; }

/* ---- books and transfers ---- */

static void name_in_shard(const struct sim *s, unsigned book, char kind, unsigned i, uint32_t shard, char *name)
{
    unsigned attempt = 0;
    do
        snprintf(name, BANK_PATH_BYTES, "bank%u%c%u_%u", book, kind, i, attempt++);
    while (kv_key_shard(bytes_str(name), s->nshards) != shard);
}

struct book *book_new(struct sim *s, const uint32_t shards[ACCOUNTS])
{
    struct sim_bank *b = s->bank;
    struct book *book = mem_zalloc(sizeof(*book));
    book->number = b->n_books;
    for (unsigned a = 0; a < ACCOUNTS; a++) {
        name_in_shard(s, book->number, 'a', a, shards[a], a < DIR_ACCOUNTS ? book->dirs[a] : book->accounts[a]);
        if (a < DIR_ACCOUNTS)
            snprintf(book->accounts[a], BANK_PATH_BYTES, "%.20s/account", book->dirs[a]);
    }
    for (unsigned i = 0; i < BOOK_TRANSFERS; i++) {
        unsigned a = i % ACCOUNTS;
        if (a < DIR_ACCOUNTS)
            snprintf(book->receipts[i], BANK_PATH_BYTES, "%.20s/r%u", book->dirs[a], i);
        else
            name_in_shard(s, book->number, 'r', i, shards[a], book->receipts[i]);
    }
    /* NOLINTNEXTLINE(bugprone-sizeof-expression): an array of pointers */
    ARRAY_RESERVE_ONE(b->books, b->n_books, b->books_cap);
    return b->books[b->n_books++] = book;
}

unsigned book_add_transfer(struct sim *s, struct book *book, unsigned teller, unsigned accounts, unsigned conditions)
{
    ASSERT(accounts && book->n_transfers < BOOK_TRANSFERS);
    struct transfer *t = &book->transfers[book->n_transfers];
    unsigned payer = (unsigned)__builtin_ctz(accounts);
    *t = (struct transfer){.accounts = accounts, .outcome = RGKV_PENDING};
    for (unsigned a = 0; a < ACCOUNTS; a++) {
        if (has(conditions, a))
            t->conditions[a] = book->readings[teller][a];
        if (!has(accounts, a) || a == payer)
            continue;
        t->amounts[a] = (int8_t)prng_between(&s->bank->prng, 1, 30);
        t->amounts[payer] = (int8_t)(t->amounts[payer] - t->amounts[a]);
    }
    return book->n_transfers++;
}

static bool is_ordinary(const struct transfer *t)
{
    for (unsigned a = 0; a < ACCOUNTS; a++)
        if (t->conditions[a].version)
            return false;
    return __builtin_popcount(t->accounts) == 1;
}

static bool has_receipt(const struct book *book, unsigned i)
{
    return i < book->n_transfers && has(book->transfers[i].accounts, i % ACCOUNTS) && !is_ordinary(&book->transfers[i]);
}

static void put_line(struct buf *out, uint32_t *n_lines, struct txn_line line)
{
    line.number = ++*n_lines;
    txn_line_put(out, &line);
}

struct kv_request book_request(const struct book *book, unsigned transfer, struct buf *data)
{
    const struct transfer *t = &book->transfers[transfer];
    uint32_t n = 0;
    if (is_ordinary(t)) {
        buf_put(data, bytes_of(&(struct ledger_entry){(uint8_t)transfer, 0}, sizeof(struct ledger_entry)));
        struct bytes key = bytes_str(book->accounts[__builtin_ctz(t->accounts)]);
        return (struct kv_request){.op = KV_APPEND, .mode = 0644, .key = key, .data = buf_bytes(data)};
    }
    txn_caller_put(data, &(struct txn_caller){.umask = 022});
    for (unsigned a = 0; a < ACCOUNTS; a++) {
        struct bytes key = bytes_str(book->accounts[a]);
        struct ledger_entry entry = {(uint8_t)transfer, t->amounts[a]};
        if (t->conditions[a].version)
            put_line(data, &n, (struct txn_line){TXN_IF_VERSION, .key = key, .version = t->conditions[a].version});
        if (!transfer && a < DIR_ACCOUNTS)
            put_line(data, &n, (struct txn_line){TXN_MKDIR, .key = bytes_str(book->dirs[a])});
        if (has(t->accounts, a))
            put_line(data, &n, (struct txn_line){TXN_APPEND, .key = key, .data = bytes_of(&entry, sizeof(entry))});
    }
    if (has_receipt(book, transfer))
        put_line(data, &n, (struct txn_line){TXN_PUT, .key = bytes_str(book->receipts[transfer])});
    return (struct kv_request){.op = KV_TXN, .data = buf_bytes(data)};
}

/* ---- outcomes ---- */

static bool is_not_done(enum rgkv_err err) { return err && err != RGKV_PENDING && err != RGKV_UNKNOWN; }

static void check_not_both(struct sim *s, const struct book *book, unsigned i)
{
    const struct transfer *t = &book->transfers[i];
    if (t->seen_at && is_not_done(t->outcome))
        sim_fail(s, "transfer %u of book %u has happened, and its outcome is %s", i, book->number,
                 rgkv_err_name(t->outcome));
}

static void note_seen(struct sim *s, struct book *book, unsigned i)
{
    if (!book->transfers[i].seen_at)
        book->transfers[i].seen_at = ++s->bank->moment;
    check_not_both(s, book, i);
}

void book_check_outcome(struct sim *s, struct book *book, unsigned transfer, enum rgkv_err err)
{
    bool expected = !err || err == RGKV_CONDITION || err == RGKV_UNKNOWN || err == RGKV_CANCELLED ||
                    err == RGKV_UNREACHABLE || err == RGKV_NO_GROUP || err == RGKV_ABORTED || err == RGKV_FULL ||
                    err == RGKV_NO_SPACE;
    if (!expected)
        sim_fail(s, "transfer %u of book %u ends with %s", transfer, book->number, rgkv_err_name(err));
    book->transfers[transfer].outcome = err;
    if (!err)
        note_seen(s, book, transfer);
    check_not_both(s, book, transfer);
}

/* ---- reads ---- */

/* Returns a bit for each transfer in the account. */
static unsigned parse_ledger(struct sim *s, const struct book *book, unsigned account, struct bytes data,
                             struct ledger *ret_l)
{
    unsigned found = 0;
    *ret_l = (struct ledger){0};
    for (struct reader r = reader_of(data); r.rest.len && !s->failed;) {
        struct ledger_entry e = {.transfer = read_u8(&r)};
        e.amount = (int8_t)read_u8(&r);
        const struct transfer *t = r.ok && e.transfer < book->n_transfers ? &book->transfers[e.transfer] : NULL;
        if (!t || !has(t->accounts, account) || t->amounts[account] != e.amount)
            sim_fail(s, "%s has an entry that nobody wrote", book->accounts[account]);
        else if (has(found, e.transfer))
            sim_fail(s, "%s has transfer %u twice", book->accounts[account], e.transfer);
        else if (t->conditions[account].version && t->conditions[account].n_entries != ret_l->n)
            sim_fail(s, "%s has transfer %u, whose condition did not hold", book->accounts[account], e.transfer);
        else
            ret_l->entries[ret_l->n++] = e;
        found |= 1u << e.transfer % BOOK_TRANSFERS;
    }
    return found;
}

static void check_presence(struct sim *s, const struct errand *read, unsigned i, bool present, bool cached)
{
    struct book *book = read->book;
    uint64_t seen_at = book->transfers[i].seen_at;
    if (present)
        note_seen(s, book, i);
    else if (seen_at && seen_at < read->began_at)
        sim_fail(s, "half a transaction: transfer %u of book %u was seen, and a later %s%s lacks it", i, book->number,
                 cached ? "cached " : "", kv_op_name(read->op));
}

static void check_account(struct sim *s, unsigned teller, const struct errand *read, const struct client_effect *e)
{
    struct book *book = read->book;
    struct ledger l, *longest = &book->longest[read->index];
    unsigned found = parse_ledger(s, book, read->index, e->err ? BYTES_EMPTY : e->reply->data, &l);
    for (unsigned i = 0; i < book->n_transfers; i++)
        if (has(book->transfers[i].accounts, read->index))
            check_presence(s, read, i, has(found, i), e->cached);
    if (memcmp(l.entries, longest->entries, MIN(l.n, longest->n) * sizeof(*l.entries)) != 0)
        sim_fail(s, "two reads of %s have its transfers in different orders", book->accounts[read->index]);
    if (l.n > longest->n)
        *longest = l;
    book->readings[teller][read->index] = (struct reading){e->err ? 0 : e->reply->attr.version, l.n};
}

static void check_receipt(struct sim *s, const struct errand *read, unsigned i, bool present, bool cached)
{
    if (has_receipt(read->book, i))
        check_presence(s, read, i, present, cached);
    else if (present)
        sim_fail(s, "%s exists, and nobody created it", read->book->receipts[i]);
}

static bool lists(struct bytes names, const char *path)
{
    struct reader r = reader_of(names);
    for (struct kv_dirent d; kv_dirent_next(&r, &d);)
        if (bytes_eq(d.name, bytes_str(strchr(path, '/') + 1)))
            return true;
    return false;
}

void book_check_read(struct sim *s, unsigned teller, const struct errand *read, const struct client_effect *e)
{
    if ((e->err && e->err != RGKV_NOT_FOUND) || read->book->is_lost)
        return;
    s->counts.bank_reads_cached += e->cached;
    if (read->op == KV_GET)
        check_account(s, teller, read, e);
    else if (read->op == KV_STAT)
        check_receipt(s, read, read->index, !e->err, e->cached);
    for (unsigned i = read->index; read->op == KV_LIST && i < BOOK_TRANSFERS; i += ACCOUNTS)
        check_receipt(s, read, i, !e->err && lists(e->reply->data, read->book->receipts[i]), e->cached);
}

uint64_t bank_moment(struct sim *s) { return ++s->bank->moment; }

bool bank_check_export(struct sim *s, uint64_t began_at, const struct scan_entry *e)
{
    const struct kv_reply reply = {.attr = e->attr, .data = e->data};
    for (unsigned i = 0; i < s->bank->n_books * ACCOUNTS; i++) {
        const struct errand read = {s->bank->books[i / ACCOUNTS], KV_GET, i % ACCOUNTS, began_at};
        if (bytes_eq(e->path, bytes_str(read.book->accounts[read.index]))) {
            book_check_read(s, TELLERS - 1, &read, &(struct client_effect){.reply = &reply});
            return true;
        }
    }
    return false;
}

/* ---- a whole book at one moment ---- */

static void check_whole(struct sim *s, const struct book *book, const struct ledger ledgers[ACCOUNTS], const char *when)
{
    unsigned accounts[BOOK_TRANSFERS] = {0};
    int sum = 0;
    for (unsigned a = 0; a < ACCOUNTS; a++) {
        for (unsigned k = 0; k < ledgers[a].n; k++) {
            accounts[ledgers[a].entries[k].transfer] |= 1u << a;
            sum += ledgers[a].entries[k].amount;
        }
    }
    for (unsigned i = 0; i < book->n_transfers; i++)
        if (accounts[i] && accounts[i] != book->transfers[i].accounts)
            sim_fail(s, "half a transaction %s: transfer %u of book %u, whose sum is %d", when, i, book->number, sum);
}

/* False: a shard has no leader just now. */
static bool read_snapshot(struct sim *s, const struct book *book, uint64_t id, struct ledger ledgers[ACCOUNTS])
{
    bool readable = true;
    for (unsigned a = 0; readable && a < ACCOUNTS; a++) {
        struct buf room = {0};
        struct kv_reply reply = copies_read(s, id, book->accounts[a], &room);
        readable = !reply.err || reply.err == RGKV_NOT_FOUND;
        parse_ledger(s, book, a, reply.err ? BYTES_EMPTY : reply.data, &ledgers[a]);
        buf_release(&room);
    }
    return readable;
}

void bank_check_snapshot(struct sim *s, uint64_t id)
{
    for (unsigned i = 0; i < s->bank->n_books; i++) {
        struct ledger ledgers[ACCOUNTS];
        if (!read_snapshot(s, s->bank->books[i], id, ledgers))
            continue;
        check_whole(s, s->bank->books[i], ledgers, "in a snapshot");
        s->counts.books_in_snapshots += ledgers[0].n > 0;
    }
}

/* Adds the transfers that must precede each one, by the order in an account and by the conditions on it. */
static void order_by_account(const struct book *book, unsigned account, unsigned earlier[BOOK_TRANSFERS])
{
    const struct ledger *l = &book->longest[account];
    for (unsigned k = 1; k < l->n; k++)
        earlier[l->entries[k].transfer] |= 1u << l->entries[k - 1].transfer;
    for (unsigned i = 0; i < book->n_transfers; i++) {
        const struct transfer *t = &book->transfers[i];
        unsigned n = t->conditions[account].n_entries;
        if (!t->seen_at || !n || has(t->accounts, account))
            continue;
        earlier[i] |= 1u << l->entries[n - 1].transfer;
        if (n < l->n)
            earlier[l->entries[n].transfer] |= 1u << i;
    }
}

static bool is_serializable(const struct book *book)
{
    unsigned earlier[BOOK_TRANSFERS] = {0}, placed = 0;
    for (unsigned a = 0; a < ACCOUNTS; a++)
        order_by_account(book, a, earlier);
    for (unsigned round = 0; round < BOOK_TRANSFERS; round++)
        for (unsigned i = 0; i < BOOK_TRANSFERS; i++)
            placed |= earlier[i] & ~placed ? 0 : 1u << i;
    return placed == (1u << BOOK_TRANSFERS) - 1;
}

static bool a_condition_has_expired(const struct book *book, const struct transfer *t)
{
    for (unsigned a = 0; a < ACCOUNTS; a++)
        if (t->conditions[a].version && t->conditions[a].n_entries < book->longest[a].n)
            return true;
    return false;
}

void book_check_final(struct sim *s, const struct book *book)
{
    check_whole(s, book, book->longest, "at the end");
    if (!is_serializable(book))
        sim_fail(s, "the transfers of book %u have no serial order", book->number);
    for (unsigned i = 0; i < book->n_transfers; i++)
        if (book->transfers[i].outcome == RGKV_CONDITION && !a_condition_has_expired(book, &book->transfers[i]))
            sim_fail(s, "transfer %u of book %u was refused although its conditions held", i, book->number);
}
