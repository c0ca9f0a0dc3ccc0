#!/bin/bash
# The key file of an invite reaches only the program that asked for it: through `rgkvfs invite`, through a descriptor
# (invite_readers.py), or through `echo` and `cat`.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
one_group
mkdir -p "$m/projects/web" "$m/conf"
file=$m/.ctrl/invite

name_in() { sed -n 's/^# credential: //p' "$@"; }
says() { "${@:2}" 2>&1 | grep -qF -- "$1"; }
listed() { grep -q "^$1 key=" "$m/.ctrl/keys"; }
# Each job is a process of its own.
job_writes() { sh -c 'echo "$1" >"$0"' "$file" "$1"; }

# ---- the command ----

(umask 077 && must "$rgkvfs" invite site write projects/web max=8M "$m" >"$work/web.key")
check_same "the key file names its credential" "$(name_in "$work/web.key")" site
check "which has the right and the quota" grep -q "^site write /projects/web key=.* max=8388608 " "$m/.ctrl/keys"
check_errno ENOKEY "nobody else reads it" cat "$file"
mount_start web "key=$work/web.key" || exit 1
check "its first use rewrites the file" no_match -q " once" "$work/web.key"
check_same "and keeps the name" "$(name_in "$work/web.key")" site
mount_stop web

check "a last word with a slash is the PATH" env -C "$m" "$rgkvfs" invite deep read projects/web
check "of the credential" listed "deep read /projects/web"
check "/ stands for all files" "$rgkvfs" invite all read / "$m"
check "in the list" listed "all read /"
check_status 3 "PATH is required" env -C "$m" "$rgkvfs" invite wide write
check_status 3 "also before a quota" "$rgkvfs" invite wide write max=1G "$m"
check_status 3 "an empty variable is no PATH" "$rgkvfs" invite wide write "" "$m"
check_status 3 "nor is a mount point" "$rgkvfs" invite wide write "$m"
check_status 3 "also with a slash" "$rgkvfs" invite wide write "$m/" "$m"
mount_start other || exit 1
check "a path on another mount is explained" \
    says "begins at the cluster's root" "$rgkvfs" invite wide write "$work/other/new" "$m"
mount_stop other
check "none of these made a credential" no_match "^wide " "$m/.ctrl/keys"
check "a path on the mount" "$rgkvfs" invite whole write "$m/conf" "$m"
check "names its directory" listed "whole write /conf"
mkdir -p "$m$m"
check "unless the cluster has that path, too" says "is ambiguous" "$rgkvfs" invite twofold write "$m/conf" "$m"
check_status 1 "a name that is taken" "$rgkvfs" invite site admin "$m"
check "is explained" says "has this name already" "$rgkvfs" invite site admin "$m"
check "a missing directory is a warning" says "warning: the directory" "$rgkvfs" invite new write missing "$m"

jobs=()
for i in {1..8}; do
    "$rgkvfs" invite "job$i" read conf "$m" >"$work/job$i.key" &
    jobs+=($!)
done
for job in "${jobs[@]}"; do must wait "$job"; done
check_same "parallel commands get their own keys" "$(name_in "$work"/job?.key | xargs)" "$(echo job{1..8})"

# ---- echo and cat ----

must job_writes "one read conf"
check_same "the reader may be another session" "$(setsid -w cat "$file" | name_in)" one
check_errno ENOKEY "a key is read once" cat "$file"
echo "two read conf" | must tee "$file" >/dev/null
check_same "the reader may inherit its descriptor" "$(sh -c 'cat | cat' <"$file" | name_in)" two
must job_writes "three read conf"
must cp "$file" "$work/copy"
check_same "cp reads it" "$(name_in "$work/copy")" three
check_same "stat has its length, for scp" "$(stat -c %s "$file")" "$(wc -c <"$work/copy")"
echo "four raed conf" 2>/dev/null >"$file"
echo "four read conf" >"$file"
check_same "a shell corrects its typing error" "$(name_in "$file")" four

must job_writes "five read conf"
must job_writes "ops admin"
check_errno EBUSY "of two jobs the first gets no key" cat "$file"
check "and a sentence says what to do" grep -q "EBUSY .*Use rgkvfs invite" "$m/.ctrl/error"
must job_writes "ops admin"
check_errno EBUSY "the second does not get that of a third" cat "$file"
check_same "the command works meanwhile" "$("$rgkvfs" invite six admin "$m" | name_in)" six
check_errno EBUSY "a redirection fails before its program starts" bash -c 'true <"$0"' "$file"

check_fails "a write fails" job_writes "seven raed conf"
must job_writes "ops admin"
for job in "its job" "the other job"; do check_errno EBUSY "$job gets no key" cat "$file"; done
must tee "$file" </dev/null
must job_writes "ops admin"
for job in "a job that wrote nothing" "the other job"; do check_errno EBUSY "$job gets no key" cat "$file"; done

must job_writes "eight read conf"
check_errno ENOKEY "another mount namespace gets no key" unshare --mount cat "$file"
check_same "and takes none away" "$(name_in "$file")" eight

check "descriptors" cases "$m" "$m" "$rgkvfs" <"$top_srcdir/tests/system/security/invite_readers.py"
done_testing
