#!/bin/bash
# Cases of acl.py on shared mounts with other options: below a prefix with caches, and without allow_other.
. "${top_srcdir:-.}/tests/lib/acl-lib.sh" || exit 1

run 'any_*random*' prefix prefix shared
run 'any_root_*' own/shared own shared
done_testing
