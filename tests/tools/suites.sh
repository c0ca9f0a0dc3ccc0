#!/bin/bash
# Runs public test suites on a mount and in a local directory, and prints the cases whose results differ.
#
#     RGKVFS_SUITES=DIR tests/tools/suites.sh [SUITE…]     default: each of these that DIR holds
#
#     DIR/pjdfstest   its sources, built (the shell version)
#     DIR/ltp         the result of its `make install`, whole or in parts, with metadata/ltp.json
#     DIR/fsx         the program of xfstests
#     DIR/fsstress    likewise
#     DIR/sqlite      testfixture, and the folder test of the sources
#     DIR/python      a prefix whose bin/python3 has its test package (Debian: libpython3.*-testsuite)
#     DIR/git         its sources, built; the user nobody must be able to read them, and to reach OUT
#
# A suite prints a line for each case that did not pass: the case, how it ended, what it said, separated by tabs.
# pjdfstest and git also print "passed" for every other case, so that their cases can be counted.
# suites.known names the cases that are known to differ, each with its reason. Any other difference fails the test.
# VOLUME=1 tests a volume: suites-volume.known applies, and a shared mount must then show what the suite has left.
# PART=REGEX runs only the files whose name it matches. OUT=DIR keeps the output and the duration of each file.
# JOBS=N runs N files of SQLite's, Python's and git's tests at once (default 4, because they mostly wait on a mount).
# These three resume from the results in OUT. Remove OUT/SUITE.mount to repeat only the mount, or to change VOLUME.
# LIMIT=SECONDS limits the whole run, and EACH=SECONDS one file.
set -u
export LC_ALL=C.UTF-8 TZ=UTC
umask 022
ulimit -n 1024 # some tests open as many files as they may
tab=$'\t'

# ---- suites: each runs in an empty directory; $suite is its copy, $log a directory for what it says ----

wanted() { [[ $1 =~ ${PART:-} ]]; }
bad() { printf '%s\t%s\t%s\n' "$1" "$2" "$3"; }
# finished STATUS CASE: a case that hangs or crashes is bad, whatever it printed until then.
finished() { [ "$1" -lt 124 ] || bad "$2" "status $1" "did not finish"; }

# tap_cases FILE LOG: prints a line for each case in a log of the Test Anything Protocol.
tap_cases() {
    awk -v file="$1" -v OFS='\t' '/^1\.\.0( |$)/ { print file, "files skipped", $0 }
        /^(not )?ok/ {
            how = /^not.* # TODO/ ? "failed as the suite expects" : /^not/ ? "failed" : / # skip/ ? "skipped" : ""
            n = /^not/ ? $3 : $2; sub(/^(not )?ok [0-9]+( - )?/, ""); gsub(/\t/, " ")
            if (how) print file ":" n, how, $0; else print "passed" }' "$2"
}

# at_once FUNCTION FILE…: calls the function for each file, $jobs at a time, each in a temporary directory. The output
# is in the order of the files. A file that an earlier run has completed is not run again.
at_once() {
    local file one=$1 n=0
    shift
    for file; do
        wanted "$file" || continue
        n=$((n + 1))
        ! grep -qs " $file\$" "$log/seconds" || continue
        while [ "$(jobs -rp | wc -l)" -ge "$jobs" ]; do wait -n; done
        (
            begin=$SECONDS
            mkdir "$file" && cd "$file" && "$one" "$file" >"$log/$file.bad"
            cd .. && rm -rf "$file"
            echo "$((SECONDS - begin)) $file" >>"$log/seconds"
        ) &
    done
    wait
    for file; do ! wanted "$file" || cat "$log/$file.bad" || bad "$file" stopped "did not finish"; done
    echo "$n files"
}

# Types of files that the mount refuses are left out, so that the rest of each test still runs.
run_pjdfstest() {
    local file n=0
    cp -r "$suite/tests" "$suite/pjdfstest" "$log/"
    echo fs=EXT4 >>"$log/tests/conf" # Some cases run only on file systems that the suite knows by name.
    sed -i 's/echo "ok 1"/echo "ok 1 # skip"/' "$log/tests/misc.sh" # The suite reports a skipped file as passed.
    [ -z "${NO_DEVICES:-}" ] || find "$log/tests" -name '*.t' \
        -exec sed -i '/for type[23]* in/s/ \(block\|char\)\>//g' {} +
    for file in $(cd "$log/tests" && find . -name '*.t' -printf '%P\n' | sort); do
        wanted "$file" || continue
        timeout 300 sh "$log/tests/$file" >"$log/out" 2>&1 </dev/null
        finished $? "$file"
        sed -E 's/pjdfstest_[0-9a-f]{32,}/NAME/g; s/([0-9a-f]{40,}\/?)+/LONG/g; s/[0-9]{9,}/NUMBER/g' "$log/out" \
            >"$log/${file//\//-}"
        tap_cases "$file" "$log/${file//\//-}"
        n=$((n + 1))
    done
    echo "$n files"
}

# Lists the tests of file calls that need no device and change no setting of the machine. Older tests are not in
# ltp.json, so those with a device are listed by name.
ltp_cases() {
    python3 - "$suite" <<'PY'
import json, os, re, sys
root = sys.argv[1]
calls = """access chdir chmod chown close copy_file_range creat dup execve faccessat fadvise fallocate fchdir fchmod
    fchown fcntl fdatasync fgetxattr flistxattr flock fpathconf fremovexattr fsetxattr fstat fsync ftruncate futimesat
    getcwd getdents getxattr inotify lchown lgetxattr link listxattr llistxattr llseek lremovexattr lseek lstat mkdir
    mknod mmap mincore mremap msync munmap name_to_handle_at nftw open pathconf pread pwrite read removexattr rename
    rmdir sendfile setxattr splice stat statfs statvfs statx symlink sync tee truncate umask unlink utime vmsplice
    write""".split()
tests = json.load(open(f"{root}/metadata/ltp.json"))["tests"]
unwanted = {"needs_device", "mount_device", "all_filesystems", "needs_rofs", "needs_overlay", "save_restore",
            "needs_cgroup_ctrls"}
old_with_device = ["linkat02", "mknodat02", "rename11", "renameat01"]
for line in open(f"{root}/runtest/syscalls"):
    name, _, command = line.strip().partition(" ")
    program = command.split(" ")[0]
    said = tests.get(re.sub("_64$", "", program), {})
    if any(re.match(rf"{call}(at2?|v2?)?[0-9_]", name) for call in calls) and not name.endswith("_16") \
            and name not in old_with_device and not unwanted & set(said) \
            and os.path.exists(f"{root}/testcases/bin/{program}"):
        print(name, command)
PY
}
run_ltp() {
    local name command n=0 status
    export PATH=$suite/testcases/bin:$PATH LTPROOT=$suite TMPDIR=$PWD LTP_COLORIZE_OUTPUT=n
    export KCONFIG_SKIP_CHECK=1 LTP_RUNTIME_MUL=0.1 LTP_TIMEOUT_MUL=20
    while read -r name command; do
        wanted "$name" || continue
        timeout -k 5 "$each" sh -c "$command" >"$log/$name" 2>&1 </dev/null
        status=$?
        finished $status "$name"
        # T_FAIL, T_BROK, T_WARN and T_CONF; a case can have several.
        grep -aoE 'T(FAIL|BROK|WARN|CONF) *:.*' "$log/$name" | sed -E 's/ *: */\t/' |
            awk -F '\t' -v name="$name" '!seen[$1]++ { print name "\t" $0 }'
        n=$((n + 1))
    done < <(ltp_cases)
    echo "$n cases"
}

run_fsx() {
    local options n=0
    while read -r options; do
        # shellcheck disable=SC2086
        timeout 300 "$suite" $options "$PWD/file$n" >"$log/$n" 2>&1 ||
            bad "fsx $options" "status $?" "$(grep -avE '^(skipping|truncating)' "$log/$n" | head -n 1)"
        n=$((n + 1))
    done <<'OPTIONS'
-N 5000 -S 1
-N 5000 -S 2 -o 4096 -l 1000000
-N 2000 -S 3 -r 4096 -w 4096 -t 4096
-N 3000 -S 4 -W -R
-N 3000 -S 5 -c 50
-N 500 -S 6 -l 20000000 -o 1500000
-N 3000 -S 7 -Z -r 4096 -w 4096
OPTIONS
    echo "$n runs"
}

# A single process is deterministic, so its two logs are compared. That run leaves out what the manual lists as
# missing; the operations getattr, setattr and setxattr are ioctls. Several processes race, so their calls may fail, but
# not as on a broken disk (EIO, ENOTCONN, ESTALE).
run_fsstress() {
    local op everywhere=() portable=()
    for op in sync bulkstat bulkstat1; do everywhere+=(-f "$op=0"); done # These work on the whole machine or disk.
    for op in mknod rwhiteout collapse insert fiemap getattr setattr setxattr resvsp unresvsp; do
        portable+=(-f "$op=0")
    done
    timeout "$each" "$suite" -d one -s 1 -n 5000 -v -V "${everywhere[@]}" "${portable[@]}" >"$log/one" 2>&1 ||
        bad "one process" "status $?" "$(tail -n 1 "$log/one")"
    timeout "$each" "$suite" -d many -s 2 -n 2000 -p 8 -v "${everywhere[@]}" >"$log/many" 2>&1 ||
        bad "many processes" "status $?" "$(tail -n 1 "$log/many")"
    grep -aE ' (5|107|116)$' "$log/many" | while read -r op; do bad "many processes" failed "$op"; done
    echo "2 runs"
}

# SQLite's tests of files: journals, write-ahead logs, locks, crashes. Its tests of memory are left out. So are, unless
# PART is set, those that take more than five minutes on a mount: they write pages of 1 KiB, and each is a short write.
sqlite_file() {
    chown nobody . # some tests refuse to run as root
    timeout -k 5 "$each" setpriv --reuid nobody --regid nogroup --clear-groups "$suite/testfixture" \
        "$suite/test/$1" >"$log/$1" 2>&1 </dev/null
    finished $? "$1"
    awk -v file="$1" '/^! [^ ]+ (expected|got):/ && !seen[$2]++ {
        name = $2; sub(/^! [^ ]+ /, ""); printf "%s:%s\tfailed\t%s\n", file, name, $0 }' "$log/$1"
    grep -aqE '^[0-9]+ errors out of [0-9]+ tests' "$log/$1" || bad "$1" stopped "$(tail -n 1 "$log/$1")"
}
run_sqlite() {
    local file files=()
    for file in "$suite"/test/{atomic,attach,backup,busy,chunksize,crash,delete_db,diskfull,excl,filectrl}*.test \
        "$suite"/test/{io,journal,jrnlmode,lock,mmap,nockpt,nolock,oserror,pager,quota,rdonly,rollback}*.test \
        "$suite"/test/{savepoint,shared,shmlock,superlock,symlink,sync,syscall,temp,trans,unixexcl,vacuum,wal}*.test; do
        file=${file##*/}
        case $file in *malloc* | *fault* | *ioerr* | *_err* | walslow* | walbig*) continue ;; esac
        [ -n "${PART:-}" ] || case $file in
            backup.* | crash[1-8]* | crash.* | diskfull.* | mmap4.* | pager[12].* | quota.* | savepoint.* | \
                savepoint[246].* | trans.* | trans2.* | vacuum[36]* | vacuummem.* | \
                wal.* | wal[239].* | wal64k.* | walcrash* | walthread.*) continue ;;
        esac
        files+=("$file")
    done
    at_once sqlite_file "${files[@]}"
}

python_file() {
    local status
    TMPDIR=$PWD timeout -k 5 "$each" "$suite/bin/python3" - "$1" >"$log/$1" 2>"$log/$1.err" <<'PY'
import os, sys, unittest
from test import support
support.use_resources = []
class Result(unittest.TestResult):
    def say(self, test, how, what):
        print(test.id(), how, str(what).strip().splitlines()[-1][:200], sep="\t", file=out, flush=True)
    def addError(self, test, e): self.say(test, "error", e[1])
    def addFailure(self, test, e): self.say(test, "failed", e[1])
    def addSkip(self, test, reason): self.say(test, "skipped", reason)
    def addSubTest(self, test, sub, e):
        if e: self.say(test, "failed", e[1])
out = os.fdopen(os.dup(1), "w")
from test.support.os_helper import temp_cwd
with temp_cwd("work"):
    unittest.defaultTestLoader.loadTestsFromName("test." + sys.argv[1]).run(Result())
PY
    status=$?
    [ "$status" = 0 ] || bad "$1" "status $status" "did not finish"
    grep -a "^[a-z_.]*test.*$tab.*$tab" "$log/$1"
}
run_python() {
    export PYTHONHOME=$suite PYTHONDONTWRITEBYTECODE=1
    at_once python_file test_os test_pathlib test_largefile test_glob test_posix test_shutil test_tempfile test_file \
        test_fileio test_fcntl test_mmap test_stat test_posixpath test_genericpath test_filecmp test_fileinput \
        test_unicode_file test_unicode_file_functions test_dbm test_dbm_dumb test_dbm_gnu test_shelve test_mailbox \
        test_zipfile test_gzip test_import
}

# git's tests run as nobody, because they skip the cases about permissions for root. $log/test-results has the details.
git_file() (
    chown nobody . "$log"
    root=$PWD
    cd "$suite/t" || exit 1
    PATH=/usr/bin:/bin TEST_OUTPUT_DIRECTORY_OVERRIDE=$log timeout -k 5 "$each" \
        setpriv --reuid nobody --regid nogroup --clear-groups \
        sh "./$1" --root="$root" --verbose-log --no-chain-lint --no-bin-wrappers >"$log/$1" 2>&1 </dev/null ||
        grep -aq '^# failed [0-9]* among' "$log/$1" || bad "$1" stopped "did not finish"
    tap_cases "$1" "$log/$1"
)
run_git() {
    local files=("$suite"/t/t[0-9]*.sh)
    at_once git_file "${files[@]##*/}"
}

# ---- on both ----

suites_dir=${RGKVFS_SUITES:-}
[ -d "$suites_dir" ] || { echo "SKIP: RGKVFS_SUITES names no folder with suites"; exit 77; }
suites_dir=$(realpath "$suites_dir")
self=$(realpath "$0")
known=$(dirname "$self")/suites${VOLUME:+-volume}.known
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit "${LIMIT:-7200}"
jobs=${JOBS:-4}
each=${EACH:-1800}
cluster_start "${NODES:-1}"
if [ -n "${VOLUME:-}" ]; then
    mount_start shared allow_other,timeout=120 || exit 1
    join_all 101 || exit 1
    mount_start mount "volume=suites,allow_other,timeout=$each${OPTIONS:+,$OPTIONS}" || exit 1
else
    mount_start mount "allow_other${OPTIONS:+,$OPTIONS}" || exit 1
    join_all 101 || exit 1
fi
logs=${OUT:-$work/logs}
chmod 755 "$work" # some tests are other users
mkdir "$work/local"
mknod "$work/mount/device" c 1 3 2>/dev/null && rm "$work/mount/device" || export NO_DEVICES=1

# run SUITE WHERE: its bad cases go to $work/SUITE.WHERE, one line each.
run() (
    suite=$suites_dir/$1
    log=$logs/$1.$2
    mkdir -p "$log" "$work/$2/$1" && cd "$work/$2/$1" || exit 1
    begin=$SECONDS
    "run_$1" >"$work/$1.$2"
    cp "$work/$1.$2" "$log/bad"
    tail -n 1 "$work/$1.$2" >"$work/$1.$2.ran"
    echo "$1, $2: $(cat "$work/$1.$2.ran") in $((SECONDS - begin)) s, $(grep -c "$tab" "$work/$1.$2") not passed"
    ! grep -qx passed "$work/$1.$2" || sed '$d' "$work/$1.$2" | cut -f 2 | sort | uniq -c
)

# only_in A B: the lines of A whose case did not end the same way in B.
only_in() { awk -F '\t' 'NF < 3 { next } NR == FNR { there[$1, $2]; next } !(($1, $2) in there)' "$2" "$1"; }

# reason SUITE CASE: prints why the case is known to differ. A line of suites.known has a suite, a pattern for the case
# and its output, and the reason.
reason() {
    local suite pattern why
    while read -r suite pattern why; do
        # shellcheck disable=SC2053
        [ "$suite" = "$1" ] && [[ $2 == $pattern ]] && { echo "$why"; return; }
    done <"$known"
    return 1
}

# compare SUITE: the differing cases of one file count as one failure, which shows the first case's message.
compare() {
    local name how said why file last=
    while IFS=$tab read -r name how said; do
        if why=$(reason "$1" "$name:$said"); then
            echo "$why" >>"$work/reasons"
            continue
        fi
        file=${name%%:*}
        [ "$file" = "$last" ] || fail "$1 $name: $how${said:+: $said}"
        last=$file
    done < <(only_in "$work/$1.mount" "$work/$1.local")
    only_in "$work/$1.local" "$work/$1.mount" |
        awk -F '\t' -v suite="$1" '{ print "only locally: " suite " " $1 ": " $2 ": " $3 }'
}

# tree DIRECTORY: names, attributes and contents.
tree() (
    cd "$1" || exit 1
    find . -printf '%p %y %m %U %G %T@ %C@\n' ! -type d -printf '%p %n %s %l\n' | sort
    find . -type f -exec md5sum {} + | sort
)

is_stored() { sync "$work/mount" && diff <(tree "$work/mount/$1") <(tree "$work/shared/suites/$1"); }

# calls_in LOG: a log of fsstress without the counts of blocks.
calls_in() { sed -E 's/(\[-1 [0-9]+ [0-9]+ [0-9]+) [0-9]+/\1/g' "$1"; }

[ $# != 0 ] || set -- pjdfstest ltp fsx fsstress sqlite python git
for name in "$@"; do
    [ -e "$suites_dir/$name" ] || { not_tried "$name: it is not in $suites_dir"; continue; }
    run "$name" local &
    beside=$!
    run "$name" mount
    wait "$beside"
    check_same "$name runs whole on both" "$(cat "$work/$name.mount.ran")" "$(cat "$work/$name.local.ran")"
    check_same "all of it ends on a local directory" "$(grep 'did not finish$' "$work/$name.local")" ""
    : >"$work/reasons"
    compare "$name"
    [ "$name" != fsstress ] || check_same "one process of fsstress gets the same results" \
        "$(diff <(calls_in "$logs/$name.local/one") <(calls_in "$logs/$name.mount/one") | head)" ""
    [ -z "${VOLUME:-}" ] || check "the store has what $name has left" is_stored "$name"
    sort "$work/reasons" | uniq -c | sort -rn | sed 's/^ *\([0-9]*\)/known: \1 cases:/'
done
[ "$checks" != 0 ] || skip "none of the suites is in $suites_dir"
done_testing
