#include "ctrl/status/verification.h"

#include "base/prometheus.h"
#include "ctrl/plan/plan_state.h"
#include "ctrl/status/judge_repairs.h"
#include "ctrl/status/remedy.h"
#include "ctrl/verify/verify_text.h"

static const struct verify_record *record_of(const struct status *s)
{
    return s->plan ? s->plan->verification.record : NULL;
}

static void add_finding(struct status *s, const struct verify_record *r, const struct verify_finding *f)
{
    const struct ctrl_member *m = verify_finding_member(s->view, f);
    if (!verify_finding_is_shown(s->view, f) || f->fault == FAULT_UNCHECKED || f->fault == FAULT_BAD_ROWS)
        return;
    struct problem *p = problem_add(&s->problems, PROBLEM_REPLICA_FAULTY, m->addr, "%s", "");
    verify_print_finding(f, s->view, &p->text);
    if (f->repair)
        remedy_add(p, REMEDY_WAIT, NULL, "The repair needs no command.");
    else if (f->fault == FAULT_MISCOUNTED)
        remedy_add(p, REMEDY_INSPECT, NULL, "Recount the shard: see \"Wrong usage counters\" in rgkv-verify(7).");
    else if (verify_is_faulty(r, f->member) && verify_can_repair(r, ctrl_view_group(s->view, f->gid)))
        advise_repair(s, ctrl_view_group(s->view, f->gid), p);
    else
        advise_unrepairable(s, ctrl_view_group(s->view, f->gid), p);
}

void judge_verification(struct status *s)
{
    const struct verify_record *r = record_of(s);
    for (unsigned i = 0; r && i < r->n_findings; i++)
        add_finding(s, r, &r->findings[i]);
}

bool verification_retired(const struct status *s, uint64_t member)
{
    const struct verify_record *r = record_of(s);
    for (unsigned i = 0; r && i < r->n_findings; i++)
        if (r->findings[i].member == member && r->findings[i].repair)
            return true;
    return damage_retires(s, member);
}

static bool found_bad_rows(const struct verify_record *r)
{
    for (unsigned i = 0; i < r->n_findings; i++)
        if (r->findings[i].fault == FAULT_BAD_ROWS && r->findings[i].run == r->run)
            return true;
    return false;
}

static void print_result(const struct status *s, const struct verify_record *r, struct buf *out)
{
    static const char *const says[RESULT_COUNT] = {
        [RESULT_NONE] = "not run yet",
        [RESULT_AGREE] = "all replicas agreed",
        [RESULT_DIFFER] = "faulty replicas were found",
        [RESULT_INCOMPLETE] = "some members could not be checked",
        [RESULT_STOPPED] = "stopped",
    };
    bool has_passed = r->result == RESULT_DIFFER && !problem_find(&s->problems, PROBLEM_REPLICA_FAULTY);
    buf_printf(out, "%s", has_passed && found_bad_rows(r) ? "bad blocks were found" : says[r->result]);
    if (r->result != RESULT_NONE) {
        buf_printf(out, " at ");
        verify_print_time(r->ended_s, out);
    }
    if (has_passed && !found_bad_rows(r))
        buf_printf(out, ", and have been replaced");
}

static void print_audit(const struct plan_verification *v, struct buf *out)
{
    char name[32];
    buf_printf(out, "verify  %s for its repair, ", ctrl_group_name(v->audited_gid, name));
    progress_print(&v->audit_progress, out);
    buf_printf(out, "\n");
}

void verification_print_work(const struct status *s, struct buf *out)
{
    const struct verify_record *r = record_of(s);
    if (r && r->running) {
        buf_printf(out, "verify  running, ");
        progress_print(&s->plan->verification.progress, out);
        buf_printf(out, "\n");
    }
    if (r && s->plan->verification.audited_gid)
        print_audit(&s->plan->verification, out);
}

void verification_print_line(const struct status *s, struct buf *out)
{
    const struct verify_record *r = record_of(s);
    if (r && !r->running) {
        buf_printf(out, "verify  ");
        print_result(s, r, out);
        buf_printf(out, "\n");
    }
    verification_print_work(s, out);
}

void verification_print_metrics(const struct status *s, struct buf *out)
{
    const struct verify_record *r = record_of(s);
    if (!r)
        return;
    prometheus_gauge("rgkv_verify_running", "1: the replicas are being verified.", r->running, out);
    prometheus_head("rgkv_verify_result", "gauge", "1 for the result of the last verification.", out);
    for (enum verify_result result = 0; result < RESULT_COUNT; result++)
        buf_printf(out, "rgkv_verify_result{result=\"%s\"} %d\n", verify_result_word(result), r->result == result);
    prometheus_gauge("rgkv_verify_end_timestamp_seconds", "End of the last verification. 0: there was none.",
                     r->ended_s, out);
}

json_t *verification_json(const struct status *s)
{
    const struct verify_record *r = record_of(s);
    if (!r)
        return json_null();
    return json_pack("{s:b, s:o, s:s, s:o, s:o}", "running", r->running, "run", json_count(r->run), "result",
                     verify_result_word(r->result), "ended_s", r->ended_s ? json_count(r->ended_s) : json_null(),
                     "next_s", r->due_s && !r->running ? json_count(r->due_s) : json_null());
}
