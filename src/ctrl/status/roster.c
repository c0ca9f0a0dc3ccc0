#include "ctrl/status/roster.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/quote.h"
#include "ctrl/inventory/sightings.h"
#include "ctrl/machines/roles.h"
#include "ctrl/status/members.h"
#include "ctrl/status/phrase.h"
#include "ctrl/status/room.h"
#include "ctrl/verify/verify_text.h"

#define GAP 2 /* Between columns. */

/* NULL: no leader answers. */
static const struct inventory *inventory_of(const struct status *s)
{
    return s->plan ? s->plan->inventory.stored : NULL;
}

const char *roster_host(const struct status *s, uint64_t node) { return inventory_host(inventory_of(s), node); }

static const char *host_of(const struct status *s, const struct status_machine *m)
{
    return s->plan ? roster_host(s, m->node) : m->called_host;
}

/* Counts the nodes at other addresses that have this host name, or any name if `host` is NULL. */
static unsigned count_others(const struct status *s, struct bytes addr, const char *host)
{
    unsigned n = 0;
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines)
        n += !bytes_eq(addr, bytes_str(m->addr)) && *host_of(s, m) && (!host || !strcmp(host, host_of(s, m)));
    return n;
}

const char *roster_host_at(const struct status *s, struct bytes addr)
{
    const char *host = "";
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines) {
        if (!bytes_eq(addr, bytes_str(m->addr)) || !*host_of(s, m))
            continue;
        if (*host && strcmp(host, host_of(s, m)) != 0)
            return ""; /* Another machine has taken the address, so either name could be wrong. */
        host = host_of(s, m);
    }
    unsigned namesakes = count_others(s, addr, host);
    return namesakes && namesakes == count_others(s, addr, NULL) ? "" : host;
}

void roster_print_name(const struct status *s, struct bytes addr, struct buf *out)
{
    const char *host = roster_host_at(s, addr);
    buf_put(out, *host ? bytes_str(host) : addr);
    if (count_others(s, addr, host))
        buf_printf(out, " (%.*s)", (int)addr.len, (const char *)addr.data);
}

static const char *shown_directory(const struct status *s, const char *name)
{
    return s->plan->inventory.shows_directories ? name : "";
}

static uint64_t age_us(const struct status *s, uint64_t time_s)
{
    return (s->plan->inventory.wall_s - MIN(s->plan->inventory.wall_s, time_s)) * 1000000;
}

static const char *or_dash(const char *text) { return *text ? text : "-"; }
static json_t *text_or_null(const char *text) { return *text ? json_text(bytes_str(text)) : json_null(); }

/* Takes lines whose cells end with tabs, and appends them with aligned columns. */
static void print_table(struct buf *table, struct buf *out)
{
    size_t widths[8] = {0};
    for (struct bytes rest = buf_bytes(table); rest.len;) {
        struct bytes line = bytes_take_field(&rest, '\n');
        for (unsigned i = 0; line.len && i < ARRAY_LEN(widths); i++) {
            size_t len = bytes_take_field(&line, '\t').len;
            widths[i] = MAX(widths[i], len);
        }
    }
    for (struct bytes rest = buf_bytes(table); rest.len; buf_put_u8(out, '\n')) {
        struct bytes line = bytes_take_field(&rest, '\n');
        for (unsigned i = 0; line.len && i < ARRAY_LEN(widths); i++) {
            struct bytes cell = bytes_take_field(&line, '\t');
            quote_text(out, cell);
            buf_printf(out, "%*s", line.len ? (int)(widths[i] - cell.len) + GAP : 0, "");
        }
    }
    buf_release(table);
}

/* ---- machines ---- */

static const char *role_of(const struct status *s, uint64_t node)
{
    if (!inventory_of(s))
        return "";
    struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    return machine_role_word(fleet_role(&f, node));
}

void roster_put_node(const struct status *s, const struct status_machine *m, json_t *object)
{
    json_put(object, "host", text_or_null(host_of(s, m)));
    json_put(object, "role", text_or_null(role_of(s, m->node)));
}

/* The plan knows a spare's silence only since the election. */
uint64_t roster_silent_us(const struct status *s, const struct status_machine *m)
{
    const struct inventory_machine *stored = inventory_machine(inventory_of(s), m->node);
    return MAX(m->silent_us, stored && stored->silent_since_s ? age_us(s, stored->silent_since_s) : 0);
}

static int compare_machines(const void *a, const void *b)
{
    const struct status_machine *x = a, *y = b;
    int order = strverscmp(x->addr, y->addr);
    return order ? order : (x->node > y->node) - (x->node < y->node);
}

/* The caller frees the array. */
static struct status_machine *sorted_machines(const struct status *s)
{
    struct status_machine *all = array_copy(s->machines, s->n_machines, sizeof(*all));
    qsort(all, s->n_machines, sizeof(*all), compare_machines);
    return all;
}

/* A silent machine in no group can replace nothing, so the text does not call it a spare. */
static void print_role(const struct status *s, const struct status_machine *m, struct buf *table)
{
    const char *role = role_of(s, m->node);
    buf_printf(table, "%s\t", !m->up && !strcmp(role, machine_role_word(ROLE_SPARE)) ? "unused" : or_dash(role));
}

static void print_last_seen(const struct status *s, const struct status_machine *m, struct buf *table)
{
    if (m->silent_us)
        buf_printf(table, "%s ago\n", phrase_duration(roster_silent_us(s, m)).text);
    else
        buf_printf(table, "%s\n", m->up ? "now" : "-");
}

static void print_fill_and_size(const struct status *s, const struct status_machine *m, struct buf *table)
{
    struct machine_room use = room_of_machine(s, m);
    if (use.has_fill)
        buf_printf(table, "%u%%\t%s\t", use.fill_percent, phrase_bytes(m->report->disk_total).text);
    else
        buf_printf(table, "-\t-\t");
}

static void print_disk(const struct status *s, const struct status_machine *m, struct buf *table)
{
    struct machine_room use = room_of_machine(s, m);
    struct buf groups = {0};
    machine_print_groups(s, m, &groups);
    buf_printf(table, "  %s\t", m->addr);
    print_fill_and_size(s, m, table);
    buf_printf(table, "%s\t%s\n", use.has_bytes ? phrase_bytes(use.held_bytes).text : "-",
               or_dash(buf_string(&groups)));
    buf_release(&groups);
}

static void print_machines(const struct status *s, struct buf *out)
{
    struct status_machine *all = sorted_machines(s);
    struct buf table = {0};
    buf_printf(&table, "\nmachines\taddress\trole\tlast seen\n");
    ARRAY_FOR_EACH(const struct status_machine, m, all, s->n_machines) {
        buf_printf(&table, "  %s\t%s\t", or_dash(roster_host(s, m->node)), m->addr);
        print_role(s, m, &table);
        print_last_seen(s, m, &table);
    }
    print_table(&table, out);
    const struct growth_state *growth = s->plan ? s->plan->growth.stored : NULL;
    if (growth && growth_is_in_use(growth)) { /* Older scripts expect each address once. */
        buf_printf(&table, "\ndisks\tfill\tsize\tholds\tgroups\n");
        ARRAY_FOR_EACH(const struct status_machine, m, all, s->n_machines)
            print_disk(s, m, &table);
        print_table(&table, out);
    }
    mem_free(all);
}

static void print_overview_rows(const struct status *s, bool has_addresses, struct buf *out)
{
    struct status_machine *all = sorted_machines(s);
    struct buf table = {0};
    buf_printf(&table, "\nmachines\t%srole\tfill\tsize\tlast seen\n", has_addresses ? "address\t" : "");
    ARRAY_FOR_EACH(const struct status_machine, m, all, s->n_machines) {
        buf_printf(&table, "  ");
        if (has_addresses)
            buf_printf(&table, "%s\t%s", or_dash(host_of(s, m)), m->addr);
        else
            roster_print_name(s, bytes_str(m->addr), &table);
        buf_put_u8(&table, '\t');
        print_role(s, m, &table);
        print_fill_and_size(s, m, &table);
        print_last_seen(s, m, &table);
    }
    print_table(&table, out);
    mem_free(all);
}

static bool lines_fit(struct bytes lines, unsigned columns)
{
    while (lines.len)
        if (bytes_take_field(&lines, '\n').len > columns)
            return false;
    return true;
}

void roster_print_overview(const struct status *s, unsigned columns, struct buf *out)
{
    if (!s->n_machines)
        return;
    struct buf wide = {0};
    print_overview_rows(s, true, &wide);
    if (lines_fit(buf_bytes(&wide), columns))
        buf_put(out, buf_bytes(&wide));
    else
        print_overview_rows(s, false, out);
    buf_release(&wide);
}

/* ---- mounts ---- */

static int compare_mounts(const void *a, const void *b)
{
    const struct inventory_mount *x = a, *y = b;
    const int orders[] = {!x->silent_since_s - !y->silent_since_s, strverscmp(x->name.host, y->name.host),
                          strverscmp(x->name.addr, y->name.addr),
                          strcmp(x->description.directory, y->description.directory)};
    for (unsigned i = 0; i < ARRAY_LEN(orders); i++)
        if (orders[i])
            return orders[i];
    return (x->client > y->client) - (x->client < y->client);
}

/* The silent ones come first. The caller frees the array. */
static struct inventory_mount *sorted_mounts(const struct inventory *inv)
{
    struct inventory_mount *all = array_copy(inv->mounts, inv->n_mounts, sizeof(*all));
    qsort(all, inv->n_mounts, sizeof(*all), compare_mounts);
    return all;
}

static uint64_t mount_age_us(const struct status *s, const struct inventory_mount *m)
{
    return m->silent_since_s ? age_us(s, m->silent_since_s)
                             : sightings_mount_age_us(s->plan->inventory.sightings, m->client, s->now_us);
}

static bool is_standby(const struct inventory_mount *m)
{
    return !m->description.volume_token && strstr(m->description.options, "," MOUNT_OPTION_WAIT);
}

static const char *scope_word(const struct inventory_mount *m)
{
    if (!m->is_described)
        return "";
    if (is_standby(m))
        return "standby";
    return m->description.volume_token ? "volume" : m->description.directory[0] ? "prefix" : "all";
}

static bool has_lost_volume(const struct inventory_mount *m) { return m->taken_over || m->description.volume_lost; }

static void print_mount(const struct status *s, const struct inventory_mount *m, struct buf *out)
{
    const char *directory = shown_directory(s, m->description.directory);
    buf_printf(out, "  %s\t%s\t%s\t", or_dash(m->name.host), m->name.addr, or_dash(m->release));
    if (mount_age_us(s, m) > REPORT_FRESH_US)
        buf_printf(out, "%s ago\t", phrase_duration(mount_age_us(s, m)).text);
    else
        buf_printf(out, "now\t");
    buf_printf(out, "%s\t%s", or_dash(m->description.options), or_dash(scope_word(m)));
    if (*directory) {
        buf_printf(out, m->description.volume_token ? " " : is_standby(m) ? " for " : " in ");
        quote_name(out, bytes_str(directory));
    }
    buf_printf(out, "%s%s\n", has_lost_volume(m) ? " (lost)" : "", m->has_credential ? ", by a credential" : "");
}

static void print_mounts(const struct status *s, const struct inventory *inv, struct buf *out)
{
    struct inventory_mount *all = sorted_mounts(inv);
    struct buf table = {0};
    buf_printf(&table, "\nmounted on\taddress\trelease\tlast seen\toptions\tfiles\n");
    for (unsigned i = 0; i < MIN(inv->n_mounts, ROSTER_TEXT_MOUNTS_MAX); i++)
        print_mount(s, &all[i], &table);
    print_table(&table, out);
    if (inv->n_mounts > ROSTER_TEXT_MOUNTS_MAX)
        buf_printf(out, "  and %u more: see rgkvfs status --json\n", inv->n_mounts - ROSTER_TEXT_MOUNTS_MAX);
    mem_free(all);
}

static json_t *name_json(const struct machine_name *name)
{
    return json_pack("{s:o, s:o}", "host", text_or_null(name->host), "addr", text_or_null(name->addr));
}

static json_t *mount_json(const struct status *s, const struct inventory_mount *m)
{
    json_t *o = name_json(&m->name);
    json_put(o, "version", text_or_null(m->release));
    json_put(o, "options", text_or_null(m->description.options));
    json_put(o, "credential", json_boolean(m->has_credential));
    json_put(o, "scope", text_or_null(scope_word(m)));
    json_put(o, "directory", text_or_null(shown_directory(s, m->description.directory)));
    json_put(o, "volume_lost", json_boolean(has_lost_volume(m)));
    json_put(o, "state", json_string(m->silent_since_s ? "silent" : "up"));
    json_put(o, "age_us", json_count(mount_age_us(s, m)));
    return o;
}

static json_t *mounts_json(const struct status *s, const struct inventory *inv)
{
    struct inventory_mount *all = sorted_mounts(inv);
    json_t *list = json_array();
    for (unsigned i = 0; i < MIN(inv->n_mounts, ROSTER_JSON_MOUNTS_MAX); i++)
        json_add(list, mount_json(s, &all[i]));
    mem_free(all);
    return list;
}

/* ---- events ---- */

static void print_name(const char *before, const struct machine_name *name, struct buf *out)
{
    buf_printf(out, "%s%s (", before, or_dash(name->host));
    quote_text(out, bytes_str(name->addr));
    buf_printf(out, ")");
}

static void print_event(const struct status *s, const struct inventory_event *e, struct buf *out)
{
    static const char *const predicates[INVENTORY_EVENT_KIND_COUNT] = {
        [INVENTORY_ADDED] = "was added",          [INVENTORY_LOST] = "was lost",
        [INVENTORY_BACK] = "came back",           [INVENTORY_MOVED] = "got this address",
        [INVENTORY_REPLACED] = "was replaced by", [INVENTORY_RELEASED] = "became a spare",
        [INVENTORY_REMOVED] = "was removed",      [INVENTORY_TAKEOVER] = "was taken over by",
    };
    if (*shown_directory(s, e->volume)) {
        buf_printf(out, "volume ");
        quote_name(out, bytes_str(e->volume));
    } else if (e->kind == INVENTORY_TAKEOVER) {
        buf_printf(out, "a volume");
    }
    bool moved = e->kind == INVENTORY_MOVED;
    print_name(e->kind == INVENTORY_TAKEOVER ? " of " : "", moved ? &e->successor : &e->machine, out);
    buf_printf(out, " %s", predicates[e->kind]);
    if (e->successor.addr[0] && !moved)
        print_name(" ", &e->successor, out);
}

static void print_events(const struct status *s, const struct inventory *inv, struct buf *out)
{
    buf_printf(out, "\nlatest events\n");
    for (unsigned i = 1; i <= MIN(inv->n_events, ROSTER_TEXT_EVENTS_MAX); i++) {
        const struct inventory_event *e = &inv->events[inv->n_events - i];
        buf_printf(out, "  ");
        verify_print_time(e->time_s, out);
        buf_printf(out, "  ");
        if (e->kind == INVENTORY_RELEASED) { /* The machine may be dead, so only the JSON calls it a spare. */
            print_name("", &e->machine, out);
            buf_printf(out, " left its last group");
        } else {
            print_event(s, e, out);
        }
        buf_printf(out, "\n");
    }
}

static json_t *event_json(const struct status *s, const struct inventory_event *e)
{
#define X(name, word) word,
    static const char *const words[] = {INVENTORY_EVENT_KINDS(X)};
#undef X
    struct buf text = {0};
    json_t *o = json_object();
    print_event(s, e, &text);
    json_put(o, "number", json_count(e->number));
    json_put(o, "time_s", json_count(e->time_s));
    json_put(o, "kind", json_string(words[e->kind]));
    json_put(o, "text", json_text(buf_bytes(&text)));
    json_put(o, "machine", name_json(&e->machine));
    json_put(o, "successor", e->successor.addr[0] ? name_json(&e->successor) : json_null());
    json_put(o, "volume", text_or_null(shown_directory(s, e->volume)));
    buf_release(&text);
    return o;
}

static json_t *events_json(const struct status *s, const struct inventory *inv)
{
    json_t *list = json_array();
    for (unsigned i = inv->n_events; i--;)
        json_add(list, event_json(s, &inv->events[i]));
    return list;
}

/* ---- without a leader ---- */

json_t *roster_hosts_json(const struct inventory *inv)
{
    json_t *hosts = json_object();
    ARRAY_FOR_EACH(const struct inventory_machine, m, inv->machines, inv->n_machines) {
        bool has_the_address = m->standing == STANDING_MEMBER || !json_object_get(hosts, m->name.addr);
        if (has_the_address && quote_is_safe(bytes_str(m->name.addr)))
            json_put(hosts, m->name.addr, text_or_null(m->name.host));
    }
    return hosts;
}

static const char *called_host(const struct roll_call *call, const char *addr)
{
    ARRAY_FOR_EACH(const struct roll_call_machine, m, call->machines, call->n_machines) {
        const char *host = json_string_value(json_object_get(json_object_get(m->account, "hosts"), addr));
        if (host && quote_is_safe(bytes_str(host)))
            return host;
    }
    return "";
}

void roster_name_machines(struct status *s, const struct roll_call *call)
{
    struct buf *detail = &s->problems.all[0].detail, names = {0};
    ARRAY_FOR_EACH(struct status_machine, m, s->machines, s->n_machines) {
        snprintf(m->called_host, sizeof(m->called_host), "%s", called_host(call, m->addr));
        if (m->called_host[0] && addr_listed(call->groups[0].addrs, call->groups[0].n, m->addr))
            buf_printf(&names, "%s%s (%s)", names.len ? ", " : "The controllers are ", m->called_host, m->addr);
    }
    if (names.len)
        buf_printf(&names, detail->len ? ". " : ".");
    buf_put(&names, buf_bytes(detail));
    buf_release(detail);
    *detail = names;
}

/* ---- the whole ---- */

void roster_print(const struct status *s, struct buf *out)
{
    const struct inventory *inv = inventory_of(s);
    if (inv && inv->n_machines)
        print_machines(s, out);
    if (inv && inv->n_mounts)
        print_mounts(s, inv, out);
    if (inv && inv->n_events)
        print_events(s, inv, out);
}

void roster_put(const struct status *s, json_t *object)
{
    const struct inventory *inv = inventory_of(s);
    json_put(object, "mounts", inv ? mounts_json(s, inv) : json_null());
    json_put(object, "mounts_omitted",
             json_count(inv ? inv->n_mounts - MIN(inv->n_mounts, ROSTER_JSON_MOUNTS_MAX) : 0));
    json_put(object, "events", inv ? events_json(s, inv) : json_null());
}
