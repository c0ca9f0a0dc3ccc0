#!/bin/bash
# The mistakes of a newcomer. Each is understood, or is answered within ten seconds with its cause. A removed credential
# is in tests/system/security/invites.sh, and a wrong cluster secret in tests/system/security/keys.sh.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 120
ip link set lo up
export XDG_DATA_HOME=$work/home
cluster_start 2 1
mount_start a || exit 1
c=$work/a/.ctrl
file=$work/default
mkdir "$work/m"

# says STATUS TEXT COMMAND…: the command ends in time with that status, and prints the text.
says() {
    local out status
    out=$(timeout $((10 * time_factor)) "${@:3}" 2>&1)
    status=$?
    [ "$status" = "$1" ] && [[ $out == *"$2"* ]] && return
    echo "  exit $status: $out"
    return 1
}

# ---- commands ----

check "a misspelt command" says 3 "did you mean status?" "$rgkvfs" stauts
check "also before a mount point" says 3 "did you mean health?" "$rgkvfs" helth "$work/a"
check "a control file as a command" says 3 "the file MOUNTPOINT/.ctrl/keys" "$rgkvfs" keys remove x
check "a misspelt option of a command" says 3 "did you mean --json?" "$rgkvfs" status --jsno "$work/a"
check "--json comes anywhere" says 0 '"' "$rgkvfs" nodes "$work/a" --json
check "a rate per second is no mount point" says 3 "at least 64K" env -C "$work/a" "$rgkvfs" verify 1K/s
commands=$("$rgkvfs" --help |
    sed -n '/^Commands/,/^$/s/^  \([a-z]*\) .*/\1/p; /^More/,/^$/s/^  .*   //p' | xargs -n 1)
check "the usage lists the commands" grep -qx settled <<<"$commands"
for command in $commands; do
    check "$command has --help" says 0 "usage: rgkvfs $command" "$rgkvfs" "$command" --help
done
check "help needs no mount" says 0 "usage: rgkvfs" unshare -m sh -c "umount -a -l -t fuse.rgkvfs; '$rgkvfs' help"
mkdir "$work/stauts"
check "a directory of such a name is mounted" env -C "$work" "$rgkvfs" stauts
mounted[stauts]=1
check "a join of other machines does not go to a private store" \
    says 1 "private store" "$rgkvfs" join 102 10.0.0.1 "$work/stauts"
check "it is unmounted" "$rgkvfs" umount "$work/stauts"
unset "mounted[stauts]"

# ---- options ----

mounts() { says "$1" "$2" "$rgkvfs" "$controllers" "$work/m" -o "$3"; }
node() { says "$1" "$2" "$rgkvd" --make-key --data "$work/spare" --listen 127.0.0.1:1 "${@:3}"; }
mkdir "$work/spare"
check "a misspelt mount option" mounts 1 "did you mean allow_other?" allow-other
check "one without its value" mounts 1 "timeout needs = and a value" timeout
check "a misspelt option of the node" node 2 "did you mean --controllers?" --controlers a
check "a size with a unit" node 0 "" --memory-bytes 1G --snapshot-bytes 1.5MiB
check "a size without one" node 2 "at least 64 MiB" --memory-bytes 512
check "a number too large in an address" node 2 "four numbers from 0 to 255" --controllers 127.0.0.300
echo cache_size=1GiB >"$c/mount/options"
check "the mount's sizes are the same" grep -qx "cache_size 1073741824" "$c/mount/options"
mkdir "$work/alone"
cp "$rgkvfs" "$work/alone"
cat >"$work/alone/run" <<SH
for dir in /usr/local/sbin /usr/sbin; do [ ! -e \$dir/rgkvd ] || mount --bind /dev/null \$dir/rgkvd; done
PATH=/nowhere exec "$work/alone/rgkvfs" "$work/m" -o "data=$work/alone/data"
SH
check "an embedded node needs rgkvd" says 32 "install the package rgkvd" unshare -m sh "$work/alone/run"

# ---- join ----

joins() { says "$1" "$2" "$rgkvfs" join "${@:3}" "$work/a"; }
check "a word between addresses" joins 1 "'and' is not a host" 101 127.0.0.1 and 127.0.0.2
check "a letter for a digit" joins 1 "a character that is no digit" 101 127.0.0.l
check "a host in place of the group, as in Docker Swarm" joins 1 "rgkvfs connect - MOUNTPOINT" kv4
check "or its address" joins 1 "rgkvfs connect - MOUNTPOINT" 127.0.0.4
check "a host that is to leave" says 1 "rgkvfs remove HOST" "$rgkvfs" leave kv4 "$work/a"
check "a volume that is to move" says 1 "rgkvfs volume mount" "$rgkvfs" move db kv4 "$work/a"
check "a wrong address gets no such advice" no_match connect <<<"$("$rgkvfs" join 101 127.0.0.l "$work/a" 2>&1)"
check "two machines are a warning" joins 0 "warning: group 101 has 2 machines" 101 "${node_addr[@]}"
settled a

# Only a comma separates options. The mount warns, and creates nothing under such a name.
mounted_says() { mounts 0 "$1" "$2" && "$rgkvfs" umount "$work/m"; }
for slip in allow_other "timeout=5" "-o hard" nofail allow-other -f; do
    check "a space before $slip" mounts 32 "write only a comma" "volume=db $slip"
    check "makes no volume" test ! -e "$work/a/db $slip"
done
check "a semicolon is no comma" mounts 32 "write only a comma" "volume=db;hard"
for name in "db " " db" '"db"' $'db\r'; do
    check "a stray character is named" mounts 32 "begins or ends with a space" "volume=$name"
done
check "a swallowed volume= is refused" mounts 1 "would mount all files" "fsname=kv volume=db"
check "a slip makes no private store" says 32 "write only a comma" "$rgkvfs" "$work/m" -o "data=$work/store hard"
check "whose directory stays away" test ! -e "$work/store hard"
check "a swallowed ro is named" mounted_says "If ro is meant as an option" "fsname=kv ro"
mkdir "$work/a/old hard"
check "a volume with such a name still mounts" mounted_says "write only a comma" "volume=old hard"
check_same "other names with a space get no warning" "$(mounted_says "" "volume=app users" &&
    "$rgkvfs" "$controllers" "$work/m" -o "volume=app users" 2>&1 && "$rgkvfs" umount "$work/m" && echo silent)" silent
check "suid says that it has no effect" mounted_says "suid has no effect" suid
check "dev too" mounted_says "dev has no effect" dev,volume=devices

without_mount() { # COMMAND TEXT: the command runs before the status, with an empty /etc/systemd.
    says 3 "$2" unshare -m sh -ec "umount -il -a -t fuse.rgkvfs; mount -t tmpfs none /etc/systemd; $1; '$rgkvfs' status"
}
check "status without a cluster names init" without_mount : "rgkvfs init founds a cluster"
check "and names a service that has no mount yet" without_mount \
    "cd /etc/systemd; mkdir -p system/a.wants; touch system/a.wants/rgkvfs@mnt-kv.service" \
    "see systemctl status 'rgkvfs@mnt-kv.service'"

comments() { echo "# the second group" && echo && echo "102 ${node_addr[1]}"; }
check "comments and empty lines may be written one by one" eval 'comments >"$c/join"'
printf '103 %s\r104 %s\r' "${node_addr[@]}" >"$c/join"
check "CR ends a line" grep -q "^group 104" "$c/config"
settled a

# ---- /etc/default/rgkvfs ----

# configured OPTION [COMMAND…]: the file leads to a mount of the cluster, with that line in mount/options.
configured() {
    "${@:2}" "$rgkvfs" --config "$file" --config "$file@m" "$work/m" || return 1
    local options
    options=$(cat "$work/m/.ctrl/mount/options")
    umount "$work/m"
    grep -qx "controller $controllers" <<<"$options" && grep -qx "$1" <<<"$options"
}
printf '\xef\xbb\xbfexport RGKVFS_CONTROLLERS="%s" # one\r\nRGKVFS_OPTIONS = ro, timeout=7\r\nTZ=UTC\n' \
    "$controllers" >"$file"
check "a mark, export, a comment, spaces and CRLF are understood" configured "timeout 7"
check "also if systemd has misread them" configured "timeout 7" env "RGKVFS_CONTROLLERS=$controllers# one"
check "a drop-in overrides the file" configured "timeout 8" env RGKVFS_OPTIONS=timeout=8
echo "export RGKVFS_OPTIONS=timeout=9" | iconv -t UTF-16 >"$file@m"
check "and so does the file of one mount, in UTF-16" configured "timeout 9" env "RGKVFS_OPTIONS=ro, timeout=7"
echo "RGKVFS_OPTION=prefix=web" >"$file@m"
check "which is checked, too" \
    says 1 "$file@m:1: RGKVFS_OPTION is" "$rgkvfs" --config "$file" --config "$file@m" "$work/m"
rm "$file@m"

refuses() {
    printf '%b\n' "$1" >"$file"
    says 1 "$file:$2" "$rgkvfs" --config "$file" "$work/m"
}
check "a misspelt variable" refuses "# ours\nRGKVFS_CONTROLLER=a:1" \
    "2: RGKVFS_CONTROLLER is not a variable of this file; did you mean RGKVFS_CONTROLLERS?"
check "half of its name" refuses "controllers=a:1" "1: controllers is not a variable"
check "the node's variable" refuses "RGKVD_OPTIONS='--controllers a:1'" "1: RGKVD_OPTIONS is not a variable"
check "addresses alone" refuses "a:1,b:1" "1: a:1,b:1 is not an assignment"
check "addresses on the next line" refuses "RGKVFS_CONTROLLERS=\na:1,b:1" "2: a:1,b:1 is not an assignment"
check "a misspelling beside an empty value" refuses "RGKVFS_CONTROLLERS=\nRGKVFS_CONTROLER=a:1" "2: RGKVFS_CONTROLER is"
check "an open quote" refuses 'RGKVFS_CONTROLLERS="a:1\nRGKVFS_OPTIONS=ro' "1: RGKVFS_CONTROLLERS has a quote that"
check "a wrong value" refuses "RGKVFS_CONTROLLERS=a:1\nRGKVFS_OPTIONS=alow_other" "2: unknown option: alow_other"

# A mount option on a line of its own.
beside_controllers() {
    printf '%s\n' "RGKVFS_CONTROLLERS=$controllers" "${@:3}" >"$file"
    says "$1" "$2" "$rgkvfs" --config "$file" "$work/m" && { [ "$1" != 0 ] || umount "$work/m"; }
}
for line in volume=db 'volume = "db"' allow_other,volume=db timeout=7,volume=db '-o volume=db' RGKVFS_VOLUME=db; do
    check "the line $line" beside_controllers 1 \
        "$file:2: this line has no effect, so the mount would show all files. Add volume=NAME to" "$line"
done
check "the line prefix=web" beside_controllers 1 "Add prefix=NAME to" RGKVFS_OPTIONS=ro prefix=web
check "another option only gets a warning" beside_controllers 0 "belong after RGKVFS_OPTIONS= (the line is" allow_other
check "and so does a variable in capitals" beside_controllers 0 "warning: $file:2: this line has no effect" PREFIX=/usr
check "a mount that has its directory still starts" beside_controllers 0 "(the line is ignored)" \
    volume=db RGKVFS_OPTIONS=prefix=devices
check "a file without controllers names the right variable" refuses "volume=db" \
    "1: volume is not a variable of this file; mount options belong after RGKVFS_OPTIONS="

# beside_file NAME [LINE]: prints the messages and the status of an instance that has no file of its own.
mkdir "$work/etc"
echo "RGKVFS_CONTROLLERS=$controllers" >"$work/etc/rgkvfs"
own=$work/etc/rgkvfs@nowhere-usr
beside_file() {
    printf '%b\n' "${2:-RGKVFS_OPTIONS=volume=db}" >"$work/etc/$1"
    "$rgkvfs" --config "$work/etc/rgkvfs" --config "$own" "$work/m" 2>&1 && umount "$work/m"
    echo "status $?"
    rm "$work/etc/$1"
}
for name in rgkvfs-nowhere-usr rgkvfs.nowhere-usr rgkv@nowhere-usr RGKVFS_nowhere_usr.conf; do
    check "the file $name is refused" \
        grep -qz "Run: mv $work/etc/$name $own;.*status 1" <<<"$(beside_file $name)"
done
for name in rgkvfs@nowhere-old rgkvfs@usr rgkvfs.conf rgkvfs@nowhere-usr.disabled; do
    check "the file $name gets a warning" \
        grep -qz "^rgkvfs: warning: .* mv $work/etc/$name $own\\. .*status 0" <<<"$(beside_file $name)"
done
check "its key is not used" grep -q "status 0" <<<"$(beside_file rgkvfs@nowhere-old "RGKVFS_KEY=$work/missing")"
for name in rgkvfs@usr-lib rgkvfs@nowhere-usr.bak rgkvfs-plugin grub; do
    check_same "the file $name is no slip" "$(beside_file $name)" "status 0"
done
check_same "nor is that of a second backup" "$(beside_file rgkvfs-nowhere-usr RGKVFS_BACKUP_COMMAND=true)" "status 0"
touch "$own"
check_same "an empty file of its own ends the warning" "$(beside_file rgkvfs@nowhere-old)" "status 0"

# private TEXT: the file leads to a private store, and the log says why.
private() { says 0 "$1, so this mount is a private store" "$rgkvfs" --config "$file" "$work/m" && umount "$work/m"; }
echo "RGKVFS_OPTIONS=timeout=7" >"$file"
check "a file without controllers still mounts" private "$file names no controllers"
echo "RGKVFS_CONTROLLERS=none" >"$file"
check "so does none" private "$file:1 says none"
rm "$file"
check "and no file" private "$file does not exist"

# ---- /etc/default/rgkvd ----

service() {
    printf '%b\n' "$1" >"$file"
    rm -rf "$work/service.key" "$work/spare/key"
    says "$2" "$3" "$rgkvd" --make-key --data "$work/spare" --key "$work/service.key" --config "$file"
}
check "the node understands the same" \
    service '\xef\xbb\xbfexport RGKVD_OPTIONS=“--controllers a:1, b:1 ,c:1” # three' 0 ""
check "all of it" grep -q " at=a:1,b:1,c:1$" "$work/service.key"
check "and refuses the same" service "RGKVD_OPTION=x" 2 "$file:1: RGKVD_OPTION is not a variable of this file; did you"
check "spaces for commas" service "RGKVD_OPTIONS='--controllers a:1 b:1'" 2 "$file:1: b:1 is not an option: addresses"
check "a line that is commented out" service "#RGKVD_OPTIONS=x" 2 "no RGKVD_OPTIONS= is in $file"

# ---- invites ----

check "a directory that does not exist" mounts 32 "no such directory: create it with mkdir -p" prefix=projects/web
echo "web write projects/web max=1.5G" >"$c/invite"
check "an invite for such a directory is a warning" grep -q "WARNING the directory of this invite does not" "$c/error"
check "a quota is a size like any other" grep -q " max=1610612736 " "$c/keys"
echo 'quoted write "projects/web"' >"$c/invite"
check "a path may stand in quotes" grep -q "^quoted write /projects/web " "$c/keys"
check_fails "but has no spaces" eval 'echo "spaced write \"my dir\"" >"$c/invite"'
check "which is explained" grep -q "path cannot have spaces" "$c/error"
check_fails "a path with a control character" eval 'printf "esc write a\033[31m\n" >"$c/invite"'

mkdir "$work/a/gone"
mount_start gone prefix=gone || exit 1
check "one of several mounts, by a relative name" says 0 "agree" env -C "$work" "$rgkvfs" verify a
rmdir "$work/a/gone"
check "a mount whose directory was removed is down" \
    wait_until 10 says 2 "down: the directory of this mount has been removed" "$rgkvfs" check "$work/gone"
check "health says that, too" says 1 "why the directory of this mount" "$rgkvfs" health "$work/gone"
mkdir "$work/a/gone"
check "a new directory ends that" wait_until 10 says 0 "sound: " "$rgkvfs" check "$work/gone"
mount_stop gone

# ---- odd names ----

odd=$'a\nb "q" \e[31m\xff\xc2\x9b\xe2\x80\xae'
quoted='a\nb \"q\" \x1b[31m\xff\xc2\x9b\xe2\x80\xae'
check "lock escapes a path" says 66 'a/\x1b[31m/x: ' "$rgkvfs" lock -n "$work/a/"$'\e[31m/x' -- true
mkdir "$work/$odd"
check "a mount point may have any name" "$rgkvfs" "$controllers" "$work/$odd" -o timeout=2
mounted[$odd]=1
o=$work/$odd/.ctrl
check "mount/options quotes it" grep -qxF "mountpoint \"$work/$quoted\"" "$o/mount/options"
check "the commands in help can be pasted" bash -c "$(grep -m 1 '^cat .*/version' "$o/help") >/dev/null"
read -r unused < <(free_ports 1)
check "a machine that does not answer is a warning" joins 0 "127.0.0.1:$unused does not answer" 105 \
    "${node_addr[@]}" "127.0.0.1:$unused"
node_stop 1
node_stop 2
stat "$work/$odd/$odd" >/dev/null 2>&1 &
waiting=$!
check "inflight quotes a name" wait_until 10 grep -qF "path=\"/$quoted\" age_us=" "$o/mount/inflight"
stat "$work/$odd/größe" 2>/dev/null
wait $waiting
check "error quotes it" grep -qF " \"/$quoted\" EHOSTDOWN " "$o/error"
check "an ordinary name stays as it is" grep -qF " /größe EHOSTDOWN " "$o/error"
done_testing
