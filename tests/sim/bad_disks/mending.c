/* Bad rows on all members of a group (node/health/mender.h). One client keeps files of one row each. */
#include <limits.h>
#include <stdio.h>

#include "ctrl/repair/damages.h"
#include "ctrl/repair/mends.h"
#include "store/table_mem.h"
#include "tests/sim/bed.h"
#include "tests/sim/extents/rig.h"
#include "tests/sim/extents/tables.h"
#include "tests/sim/reuse.h"
#include "tests/sim/verification.h"

#define GROUP 100u
#define FIRST_MACHINE 3u
#define MEMBERS 3u
#define SPARE_MACHINE 6u
#define CALLER 1u
#define FILES 12u
#define FILE_BYTES 6000u
#define WAIT_MS 150000u

struct file {
    char key[8];
    uint8_t bytes[FILE_BYTES];
};

/* ---- files ---- */

static void request_begin(struct sim *s, const struct file *f, struct kv_request q)
{
    q.key = bytes_str(f->key);
    q.mode = 0644;
    bed_request_begin(s, CALLER, &q);
}

static enum rgkv_err request(struct sim *s, const struct file *f, struct kv_request q)
{
    request_begin(s, f, q);
    return bed_request_end(s);
}

static void fill(struct sim *s, struct file *f, uint32_t from)
{
    for (uint32_t i = from; i < FILE_BYTES; i++)
        f->bytes[i] = (uint8_t)draw(s, 256);
}

static void put(struct sim *s, struct file *f)
{
    fill(s, f, 0);
    check(s, !request(s, f, (struct kv_request){.op = KV_PUT, .data = bytes_of(f->bytes, FILE_BYTES)}), "a put works");
}

/* Unless `from` is 0, the write makes each member read the file's row, in order to write the chunk anew. */
static void overwrite_begin(struct sim *s, struct file *f, uint32_t from)
{
    const struct kv_range ranges[] = {{from, 1}, {from + 2, FILE_BYTES - from - 2}}, whole = {0, FILE_BYTES};
    struct kv_request q = {.op = KV_PATCH, .n_ranges = from ? 2 : 1, .ranges = from ? ranges : &whole};
    struct buf data = {0};
    fill(s, f, from + 2);
    for (unsigned i = 0; i < q.n_ranges; i++)
        buf_put(&data, bytes_of(f->bytes + q.ranges[i].offset, q.ranges[i].len));
    q.data = buf_bytes(&data);
    request_begin(s, f, q);
    buf_release(&data);
}

static enum rgkv_err overwrite(struct sim *s, struct file *f, uint32_t from)
{
    overwrite_begin(s, f, from);
    return bed_request_end(s);
}

static enum rgkv_err read_file(struct sim *s, const struct file *f)
{
    enum rgkv_err err = request(s, f, (struct kv_request){.op = KV_GET, .length = FILE_BYTES});
    check(s, err || bytes_eq(buf_bytes(&s->bed->request_data), bytes_of(f->bytes, FILE_BYTES)), "a read is right");
    return err;
}

static void read_files(struct sim *s, const struct file *files, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        check(s, !read_file(s, &files[i]), "a file is readable");
}

/* ---- members ---- */

static struct sim_stored *copy_on(struct sim *s, unsigned machine)
{
    ARRAY_FOR_EACH(struct sim_stored, st, s->machines[machine].stored, s->machines[machine].n_stored)
        if (st->gid == GROUP)
            return st;
    return NULL;
}

static bool find_extent(struct sim *s, unsigned machine, const struct file *f, struct extent *ret_e)
{
    struct table *t = copy_on(s, machine)->table;
    struct table_iter *i = table_iter(t, NULL, BYTES_EMPTY, BYTES_EMPTY);
    bool found = false;
    while (!found && t->ops->iter_next(i))
        found = extent_decode(t->ops->iter_key(i), t->ops->iter_value(i), ret_e) &&
                extent_matches(ret_e, bytes_of(f->bytes, FILE_BYTES));
    t->ops->iter_free(i);
    return found;
}

/* Returns false if the member stores the row whole. The row's segment has left the log. */
static bool damage(struct sim *s, unsigned machine, const struct file *f, enum vfs_mem_damage how)
{
    char path[VFS_PATH_BYTES];
    struct extent e;
    if (s->failed || !find_extent(s, machine, f, &e))
        return false;
    copy_on(s, machine)->has_bad_rows = true;
    extent_table_path(stored_table(sickness_strike(s, &s->machines[machine], GROUP)), e.segment, path);
    vfs_mem_damage(s->machines[machine].disk, path, how, e.offset + draw(s, e.len - 64), 64);
    return true;
}

/* Damages no other row. */
static bool strike(struct sim *s, unsigned machine, const struct file *f)
{
    return damage(s, machine, f, draw(s, 2) ? DAMAGE_GARBAGE : DAMAGE_ZEROS);
}

static bool has_only_extents(struct sim *s, const struct file *f)
{
    for (unsigned machine = FIRST_MACHINE; machine < FIRST_MACHINE + MEMBERS; machine++)
        if (!s->failed && !find_extent(s, machine, f, &(struct extent){0}))
            return false;
    return true;
}

static void strike_all_but(struct sim *s, const struct file *f, unsigned spared)
{
    for (unsigned machine = FIRST_MACHINE; machine < FIRST_MACHINE + MEMBERS; machine++)
        check(s, machine == spared || strike(s, machine, f), "the row has an extent");
}

/* Extents are optional, so a file is written until all members have one. */
static void begin(struct sim *s, struct file files[static FILES], uint32_t heal_s)
{
    struct ctrl_command heal = {.op = CTRL_MACHINES, .machines = {.action = MACHINES_SET_HEAL, .heal_s = heal_s}};
    struct file filler = {"filler"};
    join(s, GIDS(GROUP));
    settled(s);
    for (unsigned i = 0; i < FILES; i++) {
        snprintf(files[i].key, sizeof(files[i].key), "f%u", i);
        do {
            put(s, &files[i]);
            for (unsigned bytes = 0; bytes < SIM_SEGMENT_BYTES; bytes += FILE_BYTES)
                put(s, &filler);
            pass(s, 100);
        } while (!has_only_extents(s, &files[i]));
    }
    for (unsigned bytes = 0; bytes < 4 * SIM_SEGMENT_BYTES; bytes += FILE_BYTES)
        put(s, &filler);
    pass(s, 2000);
    keys_leave_memory(s, GROUP);
    check(s, bed_command(s, &heal) == RGKV_OK, "the healing time is set");
}

/* ---- the controller ---- */

static void expect_status(struct sim *s, const char *words)
{
    for (unsigned ms = 0; !s->failed && !text_has(s, CTRL_READ_STATUS, words); ms += 200) {
        if (ms > WAIT_MS)
            sim_fail(s, "no \"%s\" in:\n%s", words, buf_string(&s->bed->text));
        pass(s, 200);
    }
}

static bool run_has_ended(struct sim *s) { return verification_record(s) && !verification_record(s)->running; }

static void start_run(struct sim *s)
{
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_VERIFY, .verify.action = VERIFY_START}), "a run starts");
}

static enum verify_result verify(struct sim *s)
{
    start_run(s);
    within(s, WAIT_MS, run_has_ended, "the run ends");
    return s->failed ? RESULT_NONE : verification_record(s)->result;
}

static void expect_whole_after_damages(struct sim *s, const struct file *files, unsigned n, unsigned damages_max)
{
    expect_status(s, "sound: ");
    check(s, verify(s) == RESULT_AGREE, "all copies are whole");
    check(s, s->failed || ctrl_damages(verification_controller(s))->n <= damages_max, "no needless repair");
    read_files(s, files, n);
}

static void expect_all_whole(struct sim *s, const struct file *files, unsigned n)
{
    expect_whole_after_damages(s, files, n, 0);
}

static uint64_t term_of_group(struct sim *s)
{
    struct node_replica_info info;
    struct raft_status status = {0};
    for (unsigned k = 0; !s->failed && node_replica_info(s->machines[FIRST_MACHINE].node, k, &info); k++)
        if (info.gid == GROUP && info.raft)
            raft_status(info.raft, &status);
    return status.term;
}

/* ---- rows that some member has ---- */

static void verification_finds_all(struct sim *s)
{
    struct file files[FILES];
    begin(s, files, 0);
    for (unsigned i = 0; i < FILES; i++)
        strike_all_but(s, &files[i], FIRST_MACHINE + i % MEMBERS);
    check(s, verify(s) == RESULT_DIFFER, "the run reports the bad rows");
    expect_all_whole(s, files, FILES);
    expect_status(s, "has mended 8 bad blocks");
    check(s, s->failed || ctrl_mends(verification_controller(s))->n == MEMBERS, "each disk has one incident");
}

static void programs_find_them(struct sim *s)
{
    struct file files[FILES];
    begin(s, files, HEAL_S_DEFAULT);
    for (unsigned machine = FIRST_MACHINE; machine < FIRST_MACHINE + MEMBERS && !s->failed; machine++)
        table_mem_cold(copy_on(s, machine)->table, 0); /* If the cache keeps nothing, no prefetch reaches the row. */
    const uint64_t term = term_of_group(s);
    for (unsigned i = 0; i < FILES; i++) {
        strike_all_but(s, &files[i], FIRST_MACHINE + draw(s, MEMBERS));
        check(s, !(i % 2 ? read_file(s, &files[i]) : overwrite(s, &files[i], 10)), "the program notices nothing");
    }
    check(s, term_of_group(s) == term, "the leader has neither halted nor handed over");
    verify(s);
    expect_all_whole(s, files, FILES);
}

static void segments_fail(struct sim *s)
{
    static const enum vfs_mem_damage kinds[] = {DAMAGE_UNREADABLE, DAMAGE_CUT, DAMAGE_MISSING};
    struct file files[FILES];
    begin(s, files, HEAL_S_DEFAULT);
    const unsigned spared = FIRST_MACHINE + draw(s, MEMBERS);
    for (unsigned machine = FIRST_MACHINE; machine < FIRST_MACHINE + MEMBERS; machine++)
        check(s, machine == spared || damage(s, machine, files, kinds[draw(s, ARRAY_LEN(kinds))]), "a segment fails");
    read_files(s, files, draw(s, 2) * FILES);
    verify(s);
    expect_all_whole(s, files, FILES);
}

static void mends_and_crashes(struct sim *s)
{
    struct file files[FILES];
    begin(s, files, 0);
    for (unsigned i = 0; i < FILES; i++)
        strike_all_but(s, &files[i], FIRST_MACHINE + draw(s, MEMBERS));
    unreliable(s);
    for (unsigned i = 0; i < FILES / 2; i++) {
        const unsigned machine = draw(s, FIRST_MACHINE + MEMBERS);
        start_run(s);
        put(s, &files[draw(s, FILES)]);
        pass(s, draw(s, 300));
        machine_down(s, machine);
        pass(s, draw(s, 4000));
        machine_up(s, machine);
    }
    reliable(s);
    read_files(s, files, FILES);
    expect_status(s, "sound: ");
    verify(s);
    expect_all_whole(s, files, FILES);
}

static bool some_member_runs(struct sim *s)
{
    struct node_replica_info info;
    ARRAY_FOR_EACH(const struct sim_machine, m, &s->machines[FIRST_MACHINE], MEMBERS)
        for (unsigned k = 0; m->node && node_replica_info(m->node, k, &info); k++)
            if (info.gid == GROUP && info.raft)
                return true;
    return false;
}

/* The row goes bad before the write is replayed, and the only good copy is away. If a member has flushed the write, it
 * keeps running, and the halted member may get a new copy (P131). */
static void halted_members_mend(struct sim *s)
{
    struct file files[FILES];
    begin(s, files, HEAL_S_DEFAULT);
    const unsigned away = FIRST_MACHINE + draw(s, MEMBERS);
    machine_down(s, away);
    const struct file old = files[0];
    check(s, !overwrite(s, files, FILE_BYTES - 10), "the write is logged");
    strike_all_but(s, &old, away);
    for (unsigned machine = FIRST_MACHINE; machine < FIRST_MACHINE + MEMBERS; machine++) {
        if (machine == away)
            continue;
        machine_down(s, machine);
        machine_up(s, machine);
    }
    pass(s, 10000 + draw(s, 30000));
    const bool one_runs = some_member_runs(s);
    machine_up(s, away);
    read_files(s, files, 1);
    expect_status(s, "sound: ");
    verify(s);
    expect_whole_after_damages(s, files, FILES, one_runs ? 1 : 0);
}

/* The write is the first to meet the bad row, and the only good copy is away. */
static void write_awaits_good_copy(struct sim *s)
{
    struct file files[FILES];
    begin(s, files, HEAL_S_DEFAULT);
    const unsigned away = FIRST_MACHINE + draw(s, MEMBERS);
    strike_all_but(s, files, away);
    machine_down(s, away);
    overwrite_begin(s, files, 10);
    pass(s, 10000 + draw(s, 30000));
    check(s, some_member_runs(s), "the group goes on");
    machine_up(s, away);
    check(s, !bed_request_end(s), "the write ends when the good copy is back");
    verify(s);
    expect_all_whole(s, files, FILES);
}

static void read_awaits_good_copy(struct sim *s)
{
    struct file files[FILES];
    begin(s, files, HEAL_S_DEFAULT);
    const unsigned away = FIRST_MACHINE + draw(s, MEMBERS);
    machine_down(s, away);
    read_files(s, files + 1, 1);
    strike_all_but(s, files, away);
    sim_at(s, draw(s, 2000000), (struct sim_event){.kind = SIM_RESTART, .who = away, .boot = s->machines[away].boot});
    read_files(s, files, 1);
    pass(s, 3000);
    check(s, !text_has(s, CTRL_READ_STATUS, "slow"), "the wait makes no disk slow");
    verify(s);
    expect_all_whole(s, files, FILES);
}

/* The member needs the row for an old entry, but the others have collected the row since. */
static void others_have_deleted(struct sim *s)
{
    struct file files[FILES];
    begin(s, files, HEAL_S_DEFAULT);
    check(s, strike(s, FIRST_MACHINE, files), "the row has an extent");
    machine_down(s, FIRST_MACHINE);
    check(s, !overwrite(s, files, 10), "the others take the write");
    pass(s, 100000);
    machine_up(s, FIRST_MACHINE);
    pass(s, 20000);
    expect_status(s, "sound: ");
    check(s, verify(s) == RESULT_AGREE, "all copies are whole");
    read_files(s, files, FILES);
}

static void failing_disk(struct sim *s)
{
    struct file files[FILES];
    begin(s, files, HEAL_S_DEFAULT);
    for (unsigned run = 0; run < DAMAGES_FAILING; run++) {
        check(s, !text_has(s, CTRL_READ_STATUS, "is failing"), "the rows of one run count once");
        for (unsigned i = run; i < FILES; i += DAMAGES_FAILING)
            check(s, strike(s, FIRST_MACHINE, &files[i]), "the row has an extent");
        verify(s);
        pass(s, 2000);
    }
    expect_status(s, "it has damaged its data 3 times");
    expect_status(s, "the machine has left the cluster");
    expect_all_whole(s, files, FILES);
}

static void spare_beside_bad_rows(struct sim *s)
{
    struct file files[FILES];
    begin(s, files, 10);
    for (unsigned i = 0; i < FILES; i++)
        check(s, strike(s, FIRST_MACHINE + i % 2, &files[i]), "the row has an extent");
    machine_down(s, FIRST_MACHINE + 2);
    pass(s, 10000);
    expect_status(s, "sound: ");
    check(s, copy_on(s, SPARE_MACHINE), "the spare has a copy");
    verify(s);
    expect_all_whole(s, files, FILES);
    machine_up(s, FIRST_MACHINE + 2);
}

/* ---- rows that no member has ---- */

static void lost_rows(struct sim *s)
{
    struct file files[FILES];
    begin(s, files, 10);
    for (unsigned i = 0; i < 3; i++) {
        strike_all_but(s, &files[i], UINT_MAX);
        check(s, read_file(s, &files[i]) == RGKV_DAMAGED, "a lost row gives an error");
    }
    pass(s, 1000);
    group_crash(s, GIDS(GROUP));
    group_start(s, GIDS(GROUP));
    pass(s, 8000);
    check(s, text_has(s, CTRL_READ_STATUS, "3 blocks are bad on every member"), "a restart forgets no lost row");
    check(s, overwrite(s, files, 10) == RGKV_DAMAGED, "a write that needs a lost row is refused");
    check(s, !overwrite(s, &files[3], 10), "other files can be written");
    read_files(s, files + 3, FILES - 3);
    machine_down(s, FIRST_MACHINE);
    expect_status(s, "First bring");
    pass(s, 20000);
    check(s, !request(s, files, (struct kv_request){.op = KV_DELETE}), "a damaged file can be removed");
    put(s, &files[1]);
    check(s, !overwrite(s, &files[2], 0) && !overwrite(s, &files[2], 10), "a whole chunk can be written anew");
    expect_all_whole(s, files + 1, FILES - 1);
    check(s, copy_on(s, SPARE_MACHINE), "the spare has a copy");
    machine_up(s, FIRST_MACHINE);
}

static void changes_find_lost_rows(struct sim *s)
{
    const struct kv_request hole = {.op = KV_PATCH, .flags = KV_PUNCH, .span = {10, 20}, .large = true};
    struct kv_request rename = {.op = KV_RENAME};
    struct file files[FILES];
    char target[] = "a";
    begin(s, files, HEAL_S_DEFAULT);
    for (unsigned i = 0; i < 3; i++)
        strike_all_but(s, &files[i], UINT_MAX);
    const uint32_t nshards = s->nshards;
    while (kv_key_shard(bytes_str(target), nshards) == kv_key_shard(bytes_str(files[2].key), nshards))
        target[0]++;
    rename.key2 = bytes_str(target);
    check(s, overwrite(s, &files[0], 10) == RGKV_DAMAGED, "a write is refused");
    check(s, request(s, &files[1], hole) == RGKV_DAMAGED, "a hole is refused");
    request_begin(s, &files[2], rename);
    pass(s, draw(s, 1500));
    group_crash(s, GIDS(GROUP));
    group_start(s, GIDS(GROUP));
    check(s, bed_request_end(s) == RGKV_DAMAGED, "a rename to another shard fails, also under a new leader");
    for (unsigned i = 0; i < 3; i++)
        check(s, !request(s, &files[i], (struct kv_request){.op = KV_DELETE}), "a damaged file can be removed");
    pass(s, 8000);
    expect_all_whole(s, files + 3, FILES - 3);
}

static void lost_row_beside_damaged_tables(struct sim *s)
{
    struct file files[FILES];
    begin(s, files, HEAL_S_DEFAULT);
    check(s, strike(s, FIRST_MACHINE, files), "the row has an extent");
    for (unsigned machine = FIRST_MACHINE + 1; machine < FIRST_MACHINE + MEMBERS; machine++) {
        check(s, sickness_damage_table(s, &s->machines[machine], GROUP), "a table is damaged");
        machine_down(s, machine);
        machine_up(s, machine);
    }
    expect_status(s, "its repair waits until the other members have no bad blocks");
    expect_status(s, "its log grows with each write");
    check(s, read_file(s, files) == RGKV_DAMAGED, "no read waits for a member without a table");
    read_files(s, files + 1, FILES - 1);
    put(s, files);
    expect_status(s, "sound: ");
    read_files(s, files, FILES);
}

#define WITH .has_extents = true, .extra_s = 300
const struct scenario scenarios_mending[] = {
    {"ME1", "One verification mends different bad rows of all members", 6, 2000, SCRIPT(verification_finds_all), WITH},
    {"ME2", "Reads and writes wait for the mend of a bad row", 6, 2000, SCRIPT(programs_find_them), WITH},
    {"ME3", "Mends outlive crashes and lost messages", 6, 2000, SCRIPT(mends_and_crashes), WITH},
    {"ME4", "Members that a bad row has halted mend it and go on", 6, 2000, SCRIPT(halted_members_mend), WITH},
    {"ME5", "A member recovers although the others have deleted its bad row", 6, 2000, SCRIPT(others_have_deleted),
     WITH},
    {"ME6", "Bad rows in three runs make a failing disk", 7, 2000, SCRIPT(failing_disk), WITH},
    {"ME7", "A spare gets a copy from two members with different bad rows", 7, 2000, SCRIPT(spare_beside_bad_rows),
     WITH},
    {"ME8", "A lost row costs only its file", 7, 2000, SCRIPT(lost_rows), WITH},
    {"ME9", "The rows of unreadable, cut and missing segments are mended", 6, 2000, SCRIPT(segments_fail), WITH},
    {"ME10", "A read waits for a rebooting machine that has the good row", 6, 2000, SCRIPT(read_awaits_good_copy),
     WITH},
    {"ME11", "A rescue waits until the lost row is deleted", 6, 2000, SCRIPT(lost_row_beside_damaged_tables), WITH},
    {"ME12", "A write waits for the machine that has the good row", 6, 2000, SCRIPT(write_awaits_good_copy), WITH},
    {"ME13", "A change that is the first to meet a lost row fails alone", 6, 2000, SCRIPT(changes_find_lost_rows),
     WITH},
    {0},
};
