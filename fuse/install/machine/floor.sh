# shellcheck shell=sh
# Finds what is too old on this machine for an upgrade (src/base/format.h). The packages and the bundle contain this
# file, too (.package/preinst), so it uses no other script. ../print-floor.sh sets $floor_format and $floor_release.
# shellcheck disable=SC2154

# processes_of PROGRAM: prints the directory in /proc of each process that runs the program, even a replaced one.
processes_of() {
    find /proc/[0-9]*/exe -maxdepth 0 \( -lname "*/$1" -o -lname "*/$1[ .~]*" \) -printf '%h\n' 2>/dev/null || true
}

# ---- the data of nodes ----

# Prints the files that may hold options of the service rgkvd.
node_setting_files() {
    ls -d /etc/default/rgkvd /etc/systemd/system/rgkvd.service /etc/systemd/system/rgkvd.service.d/*.conf \
        2>/dev/null || true
}
# words_in FILE: prints each word outside the comments in a line of its own.
words_in() { sed '/^ *[#;]/d' "$1" | tr -s "=\"' \t\r" '\n'; }

# is_below_floor DIRECTORY: true if the data directory's format is below the floor. The format is the second byte after
# the manifest's magic (src/wire/manifest.c).
is_below_floor() {
    [ "$(head -c 28 "$1/manifest" 2>/dev/null | tail -c 4 | tr -d '\0')" = RGKM ] &&
        [ "$(od -An -tu1 -j29 -N1 "$1/manifest")" -lt "$floor_format" ]
}

# Prints "PID DIRECTORY" for each node that runs on data below the floor. A node keeps its file `lock` open.
running_old_nodes() {
    local process descriptor lock
    for process in $(processes_of rgkvd); do
        find "$process/fd" -lname '*/lock' -printf '%p %l\n' 2>/dev/null | while read -r descriptor lock; do
            if [ "$descriptor" -ef "$lock" ] && is_below_floor "${lock%/*}"; then echo "${process##*/} ${lock%/*}"; fi
        done
    done
}

# old_directories [DIRECTORY]: prints each data directory below the floor once, even if it has several paths.
old_directories() {
    local file directory
    {
        printf '%s\n' /var/lib/rgkv /var/lib/private/rgkv "$@"
        findmnt --fstab -fnl -O bind -o SOURCE --mountpoint /var/lib/private/rgkv 2>/dev/null || true
        node_setting_files | while read -r file; do words_in "$file" | sed -n '/^--data$/{n;p;}'; done
        running_old_nodes | cut -d ' ' -f 2-
    } | grep ^/ | while read -r directory; do
        if is_below_floor "$directory"; then printf '%s %s\n' "$(stat -Lc %d:%i "$directory")" "$directory"; fi
    done | awk '!seen[$1]++' | cut -d ' ' -f 2-
}

# ---- mounts ----

# is_mount PROCESS: true if the process is a mount. A standby has not opened /dev/fuse yet, so it is recognised by its
# unit or by the option wait=.
is_mount() {
    find "$1/fd" -lname /dev/fuse 2>/dev/null | grep -q . || grep -qs /rgkvfs@ "$1/cgroup" ||
        grep -qas wait= "$1/cmdline"
}

# has_old_program PROCESS: true if the process runs a release before $floor_release. The programs of that release and of
# later ones contain its number. The program is searched for that number, and not run with --version, because it may
# belong to another user or to a container.
has_old_program() { ! timeout 20 grep -qasF "$floor_release" "$1/exe" && readlink "$1/exe" >/dev/null; }

# mount_point_of PROCESS: prints the last path of the command line, apart from the files of --config.
mount_point_of() { tr '\0' '\n' <"$1/cmdline" | sed '1d; /^--config$/{N;d;}' | grep ^/ | tail -n 1 | grep .; }

# Prints a sentence for each mount that is too old. It searches the processes, because the mount table lacks detached
# mounts, standbys, and the mounts of containers.
describe_old_mounts() {
    local process path
    for process in $(processes_of rgkvfs); do
        is_mount "$process" && has_old_program "$process" || continue
        path=$(mount_point_of "$process") || path="of process ${process##*/}"
        printf '%s %s\n' "the mount $path (process ${process##*/}) is older than release $floor_release and may hold" \
            "unsent writes, so make a backup, end its programs or containers, and then stop its service or unmount it"
    done | awk -F ' [(]process ' '!seen[$1]++'
}

# Prints a sentence for each FlexVolume in use. grep has -s because a chroot may lack /proc.
describe_flexvolumes() {
    grep -sF ' - fuse.rgkvfs ' /proc/self/mountinfo | awk 'sub(/.*\/volumes\/rgkvfs~volume\//, "", $5) && !seen[$5]++ {
        print "the FlexVolume " $5 " is in use and may hold unsent writes, so stop its pods, and move it to the CSI",
            "driver (see \"From FlexVolume to CSI\" in rgkv-releases(7))" }'
}

# ---- settings ----

describe_old_settings() {
    local file
    node_setting_files | while read -r file; do
        ! words_in "$file" | grep -qx -e --upgraded ||
            echo "$file has the option --upgraded, which rgkvd no longer accepts, so delete that word"
    done
    grep -ls 'plugin flexvolume' /usr/libexec/k*/kubelet-plugins/volume/exec/*/* /var/lib/kubelet/volumeplugins/*/* \
        /etc/kubernetes/kubelet-plugins/volume/exec/*/* | while read -r file; do
        echo "the FlexVolume driver would stop working, so move its claims to the CSI driver (see \"From FlexVolume" \
            "to CSI\" in rgkv-releases(7)), and delete ${file%/*}"
    done
}

describe_old_commands() {
    local file
    grep -rlsE '^[^#]*rgkvfs +(volumes|plugin +(create|remove|restore|list))( |["'\'';|)]|$)' /etc/default/rgkvfs* \
        /etc/systemd/system /etc/cron* /var/spool/cron/crontabs/root | while read -r file; do
        echo "$file runs \"rgkvfs volumes\" or \"rgkvfs plugin create\", remove, restore or list, which are gone, so" \
            "change it to \"rgkvfs volume\" (see \"Removed in 0.17.0\" in rgkv-releases(7))"
    done
}

# Prints a sentence for each thing that the user must end or change before any upgrade.
describe_obstacles() {
    describe_old_mounts
    describe_flexvolumes
    describe_old_settings
    describe_old_commands
}
