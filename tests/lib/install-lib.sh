# fuse/install.sh on the machines of distros-lib.sh. It is typed on kv1, in a clone whose build is finished. Bash.
#
#     distros_start debian12 bare debian12
#     step "kv1 has a clone" add_clone
#     step "it installs" installs --cluster /mnt/kv kv2 kv3      # `said` of packages-lib.sh searches the output
#     step "the manual's command" installs_by PAGE/NAME          # a sed script may follow
#     step "it refuses" ends_with 1 nowhere
#     step "a new build" use_build second                        # of the same release
#     step "it is killed" interrupt KILL "kv2 install_bundle" 0.5 kv2 kv3
#     step "all run the new build" all runs_build second
. "$(dirname "${BASH_SOURCE[0]}")/distros-lib.sh"
. "$(dirname "${BASH_SOURCE[0]}")/packages-lib.sh"
for program in patchelf script; do command -v $program >/dev/null || skip "there is no $program"; done
version=$(sed -n 's/^PACKAGE_VERSION = //p' "$build/Makefile")
packed=$build/packed-for-tests
unpacked=$packed/bundle/build/rgkvfs-$version-$(uname -m)
clone=/root/rgkvfs
built=$root$clone/.build/quickstart

# ---- the clone ----

# The lock lets several tests share the result.
pack() { flock "$build/packed-for-tests.lock" env -u MAKEFLAGS make -s -C "$build" packed-for-tests/made >/dev/null; }

# The clone's Makefile is empty, so make finds its targets finished, and can compile nothing.
add_clone() {
    pack && mkdir -p "$built"/{deb,bundle} && touch "$built"/{Makefile,deb/made,bundle/made} &&
        tar -C "$source" -c configure configure.ac fuse src/base/format.h tests/packages.sh |
        tar -C "$root$clone" -x &&
        copy_build "$packed"
}
copy_build() { cp "$1"/deb/*.deb "$built/deb" && cp "$1"/bundle/*.tar.gz "$built/bundle"; }

# Makes the clone a git repository that lags one commit behind its origin. `has_pulled` looks for that commit.
add_origin() {
    runs env -C "$clone" sh -ec 'git init -q; git config user.name Reader; git config user.email reader@example.org
        git commit -q --allow-empty -m first; touch pulled; git add pulled; git commit -qm second
        git clone -q --bare . ../origin; git remote add origin ../origin; git fetch -q origin
        git branch -qu "origin/$(git branch --show-current)"; git reset -q --hard HEAD^'
}
has_pulled() { test -e "$root$clone/pulled"; }

# ---- other builds ----

# mark_programs NAME DIRECTORY LIST: appends the name to the programs, and corrects their sums in the list.
mark_programs() {
    local program old
    for program in "$2"/rgkv{d,fs}; do
        [ -e "$program" ] || continue
        old=$(md5sum <"$program")
        printf '\n%s\n' "$1" >>"$program"
        sed -i "s/^${old%% *}/$(md5sum <"$program" | cut -c 1-32)/" "$3" || return 1
    done
}

make_build() {
    local to=$work/builds/$1 file tree
    mkdir -p "$to"/{deb,bundle,trees}
    for file in "$packed"/deb/*.deb; do
        tree=$to/trees/${file##*/}
        dpkg-deb -R "$file" "$tree" && mark_programs "$1" "$tree/usr/sbin" "$tree/DEBIAN/md5sums" &&
            dpkg-deb -Znone -b "$tree" "$to/deb/${file##*/}" >/dev/null || return 1
    done
    file=${unpacked##*/} tree=$to/trees/${unpacked##*/}
    cp -a "$unpacked" "$tree" && mark_programs "$1" "$tree/files/usr/local/sbin" "$tree/contents" &&
        tar -C "$to/trees" -c "$file" | gzip -1 >"$to/bundle/$file.tar.gz" && rm -r "$to/trees"
}

# use_build NAME: the clone gets a build whose programs end in a line with that name.
use_build() { { [ -d "$work/builds/$1" ] || make_build "$1"; } && copy_build "$work/builds/$1"; }

# ---- typing the command ----

# ends_with STATUS ARGUMENT…: $before_install holds words that come before the command. All output is kept in
# $work/all-said.
before_install=()
ends_with() {
    local status=0
    # shellcheck disable=SC2016 # The machine's shell expands it. It stays, to turn a signal into a status.
    on 1 env -C "$clone" timeout 900 sh -c '"$@"; exit' sh "${before_install[@]}" sh fuse/install.sh "${@:2}" \
        </dev/null >"$work/said" 2>&1 || status=$?
    cat "$work/said" >>"$work/all-said"
    [ $status = "$1" ] || { cat "$work/said" && echo "the exit status is $status, not $1" && return 1; }
}
installs() { ends_with 0 "$@" && said "Release $version is installed."; }
# types_in_clone NAME [SED_SCRIPT]: runs an example of the manual in the clone.
types_in_clone() {
    local commands
    commands=$(example "$1") &&
        runs env -C "$clone" timeout 900 "${before_install[@]}" bash -ec "$(sed "${2:-}" <<<"$commands")"
}
installs_by() { types_in_clone "$@" && said "Release $version is installed."; }
# refuses ARGUMENT…
refuses() {
    all changes_of >"$work/before" && ends_with 1 "$@" && said "nothing was changed" &&
        all changes_of | diff "$work/before" -
}

# on_terminal COMMAND…: runs in the clone, and types one of $answers at each prompt. It fails if the command fails, or
# does not ask once for each answer. A terminal would echo whatever is typed before a prompt.
answers=()
n_prompts() { grep -cE ' for sudo on .*: |\[y/N\] ' "$work/said"; }
type_answers() {
    local n=0
    until [ -e "$work/ended" ]; do
        if [ "$(n_prompts)" -gt $n ]; then printf '%s\n' "${answers[n++]:-}"; else sleep 0.1; fi
    done
}
on_terminal() {
    rm -f "$work/ended" && : >"$work/said"
    type_answers | {
        on 1 env -C "$clone" SHELL=/bin/bash timeout 900 script -qec "${*@Q}" /dev/null >"$work/said"
        echo $? >"$work/ended"
    }
    cat "$work/said" >>"$work/all-said"
    [ "$(<"$work/ended") $(n_prompts)" = "0 ${#answers[@]}" ] || { cat "$work/said" && return 1; }
}

# watching_steps COMMAND…: while the command runs, each step of install.sh goes through install-step.sh.
watching_steps() {
    local program
    local before_install=(env --default-signal=INT PATH=/opt/steps:/usr/sbin:/usr/bin setsid)
    mkdir -p "$root/opt/steps"
    : >"$root/opt/steps/log"
    for program in ssh sh dd; do install "$source/tests/lib/install-step.sh" "$root/opt/steps/$program"; done
    "$@"
}

# interrupt SIGNAL STEP SECONDS ARGUMENT…: the process group of install.sh gets the signal so long after the step began.
interrupt() {
    mkdir -p "$root/opt/steps"
    echo "$1 $3 $2" >"$root/opt/steps/wanted"
    watching_steps ends_with $((128 + $(kill -l "$1"))) "${@:4}" &&
        { [ "$1" != INT ] || said "interrupted. Run the same command again"; }
}

# ---- what the machines have ----

# These print process ids. The daemons are the node, the mounts and the plug-in.
mount_of() { on "$1" pgrep -f -P 1 'rgkvfs .*/mnt/'; }
daemons() { on "$1" pgrep -x -P 1 rgkvd && on "$1" pgrep -x -P 1 rgkvfs; }

# runs_build NAME MACHINE. The supervisor of a volume keeps its program, as rgkv-upgrade(7) says.
runs_build() {
    local ids id
    ids=$(daemons "$2") || { echo "kv$2 lacks a node or a mount" && return 1; }
    for id in $ids; do
        [[ $(on "$2" ps -o args= "$id") != *" plugin supervise "* ]] || continue
        [ "$(on "$2" tail -n 1 "/proc/$id/exe" | tr -d '\0')" = "$1" ] ||
            { echo "this has another build: $(on "$2" ps -o args= "$id")" && return 1; }
    done
}

has_packages() { on "$1" test -x /usr/sbin/rgkvd -a -x /usr/sbin/rgkvfs -a ! -e /usr/local/sbin/rgkvfs; }
has_bundle() { on "$1" test -s /usr/local/lib/rgkvfs/contents -a ! -e /usr/sbin/rgkvd -a ! -e /usr/sbin/rgkvfs; }
# The settings of the notifications may have a password.
has_no_settings() {
    ! on "$1" find /etc/default /etc/systemd/system -name 'rgkv*' ! -name rgkvfs-notify ! -type d | grep . &&
        on "$1" test ! -e /etc/rgkvd-page
}
has_plugin() { on "$1" systemctl -q is-active rgkvfs-plugin; }
has_no_unfinished_step() { on "$1" test ! -e /var/lib/rgkvfs-install; }

greet() { on "$1" sh -c 'echo hello >/mnt/kv/greeting'; }
reads_greeting() { [ "$(on "$1" cat /mnt/kv/greeting)" = hello ]; }
# has_role MACHINE ROLE
has_role() { on 1 grep -q "^machine 10\.0\.0\.$1:7400 .*role=$2 " /mnt/kv/.ctrl/machines; }
has_three_voters() { on 1 rgkvfs check && [ "$(on 1 sh -c 'grep -c " role=voter " /mnt/*/.ctrl/machines')" = 3 ]; }
gets_three_voters() { wait_until 120 has_three_voters || { on 1 rgkvfs status; return 1; }; }

# Prints each file outside /run and /tmp that the machine has changed, apart from the traces of a login, and the units
# of rgkvfs.
changes_of() {
    (cd "$work/$1/upper" && find . \( -path ./var/log -o -path ./var/lib/sudo -o -path ".$clone" \) -prune -o \
        ! -type d -printf "kv$1 %p %s %T@\n" -o -name '*rgkv*' -printf "kv$1 %p\n" | sort) &&
        on "$1" systemctl list-units --no-legend 'rgkv*'
}

# Prints the files of the bundle that the machine still has, and fails if there is one.
has_no_file_of_bundle() {
    local paths
    paths=$(cut -d ' ' -f 2 "$unpacked/contents" | grep .) || return 1
    # shellcheck disable=SC2016,SC2086 # The machine's shell expands it. No path has a space.
    ! on "$1" sh -c 'ls -d "$@" 2>/dev/null; find /usr/local -name "*rgkv*"' sh $paths | grep .
}
