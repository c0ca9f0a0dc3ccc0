#!/bin/bash
# The trial of an upgrade in place refuses the state that only older releases or older clusters leave behind, and says
# what to do. saved_states.py changes single fields in real states of release 0.16.0.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 60
RGKVFS=$rgkvfs CORPUS=$(realpath "$top_srcdir/tests/fuzz/corpus/saved_state") \
    check "the trials" cases "$work" "$work" <"$top_srcdir/tests/system/upgrade/saved_states.py"
done_testing
