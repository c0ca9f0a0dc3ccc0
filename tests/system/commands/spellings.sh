#!/bin/bash
# How a command may be written, and its help. Plain files stand in for the mount, and the commands run as nobody, so
# that init, connect and plugin stop after they have parsed their arguments.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 120
[ "$(id -u)" = 0 ] || skip "this needs root"
cp "$rgkvfs" "$work/rgkvfs"
chmod 755 "$work"
commands=$(sed -n 's/^ *\.name = "\(.*\)",$/\1/p' "${top_srcdir:-.}/fuse/cli/command/table.c")
. "${top_srcdir:-.}/fuse/data/rgkvfs.bash"
cd "$work" || exit 1
mkdir -p kv/.ctrl
touch kv/.ctrl/{error,volumes,machines,join}
./rgkvfs --version >kv/.ctrl/version
chown -R 65534 kv
run() { setpriv --reuid 65534 --regid 65534 --clear-groups env -u RGKVFS_KEY "$work/rgkvfs" "$@" 2>&1 </dev/null; }

# says STATUS TEXT WORD…: rgkvfs ends with that status, and prints the text or writes it to a control file.
says() {
    local out status
    truncate -s 0 kv/.ctrl/{volumes,machines}
    out=$(run "${@:3}")
    status=$?
    out+=$(cat kv/.ctrl/{volumes,machines})
    [ "$status" = "$1" ] && [[ $out == *"$2"* ]] && return
    echo "  exit $status: $out"
    return 1
}

# ---- spellings: the exit status | a part of the output | the words ----

spellings() {
    local status text words
    while IFS='|' read -r status text words; do
        # shellcheck disable=SC2086 # The words are split on purpose.
        check "rgkvfs $words" says "$status" "$text" $words
    done <<'TABLE'
0|end db|evict db ./kv
0|end -1|evict -- -1 ./kv
3|no option -1|evict -1 ./kv
3|no option -;|evict - ./kv
0|is removed|remove host --force ./kv
0|remove host force|remove host ./kv --force
0|replace a b force|replace --force a b -- ./kv
3|did you mean --force?|remove --forc host ./kv
3|no option --f;|remove --f host ./kv
64|rgkvfs lock: -w needs|lock -w x file -- true
64|rgkvfs lock: options such as -n come|lock file -n -- true
1|see rgkvfs help options|./kv -o bogus
3|takes no value|remove --force=no host ./kv
3|no option --force|evict --force db ./kv
0|usage: rgkvfs remove|remove --forc --help
0|end --help|evict -- --help ./kv
1|root|init /mnt/kv --address 10.0.0.1 --take-over
1|root|init --address=10.0.0.1 --take-over=dir -- /mnt/kv
3|one mount point|init --take-over dir /mnt/kv
3|no option --addr|init --addr 10.0.0.1 /mnt/kv
3|no token|connect - /mnt/kv --fresh
3|no option --fr|connect --fr - /mnt/kv
1|cluster secret|token --ttl 5 --client
3|token revoke ID|token revoke all more
1|-: No such file|watch - --js
1|missing: No such file|watch --aft 5 --re missing
3|needs a revision|watch --after -5 kv
3|cannot be used with|watch --li --after=5 kv
3|missing: No such file|upgrade kv --prog missing
3|-: this is not|upgrade --same -
78|a lock on kv/f |lock --non -sw 0.5 --conf=9 kv/f ls --help -c
78|a lock on -f |lock -- -f -- -x
64|before FILE|lock kv/f -n -- true
64|sh -c LINE|lock kv/f -c true
64|-w needs a value|lock -w
0|--nonblock|lock -n --he -z
78|kv is not the top|backup kv --every 1d -- ls --help --every
78|kv is not the top|backup --every=1d kv -- --
64|no option --ev|backup --ev 1d kv -- true
64|MOUNTPOINT is missing|backup -- kv true
64|COMMAND must follow|backup kv
64|COMMAND must follow|backup kv --
64|-- must stand|backup kv restic
1|root|plugin -o ro host:1 -o nosuid
3|run rgkvfs volume create NAME|plugin create db -o size=1G
3|run rgkvfs volume rm NAME|plugin remove db
3|run rgkvfs volume restore NAME|plugin restore db
3|run rgkvfs volume ls|plugin list
3|needs the CSI driver|plugin flexvolume init
3|did you mean --force?|volume remove --forc db
3|no option --al|plugin private --al
3|systemctl disable --now rgkvfs-plugin|plugin disable
3|systemctl status rgkvfs-plugin|plugin status
3|run rgkvfs plugin enable|plugin install rgkvfs
3|run rgkvfs volume ls|plugin ls
1|root|plugin kv1
3|rgkvfs connect - MOUNTPOINT|join --token SWMTKN-1 kv1:2377
3|rgkvfs remove HOST|leave
3|rgkvfs connect - MOUNTPOINT|swarm join kv1
3|run rgkvfs verify|scrub
3|run rgkvfs volume ls|list
3|run rgkvfs volume ls|volumes
3|run rgkvfs volume mount NAME|mount db /mnt/db
3|run rgkvfs volume rm NAME|volume destroy db
3|run rgkvfs umount|volume unmount db
3|volume mount [-o OPTIONS] NAME DIRECTORY|volume mount db
3|belong after -o|volume mount db,ro /mnt/db
3|leave volume= out|volume mount db /mnt/db -o volume=web
3|does not accept data=|volume mount db /mnt/db -o data=/var/store
3|did you mean allow_other?|volume mount db /mnt/db -o alow_other
0|usage: rgkvfs volume list|volume ls --help
3|takes no arguments|version ./kv
TABLE
}
spellings
POSIXLY_CORRECT=1 spellings
check "an empty mount point" says 64 "MOUNTPOINT is missing" backup "" -- true

# ---- a mount of an old release ----

mkdir -p old/.ctrl
echo "rgkvfs 0.15.0" >old/.ctrl/version
for command in status check "evict db"; do
    check "$command refuses it" says 3 "./old runs a release before 0.16.0: see" $command ./old
done

# ---- help ----

usage=$(run --help)
check "the usage is short" test "$(wc -l <<<"$usage")" -le 40 -a "$(wc -L <<<"$usage")" -le 80
check "it shows put, get and append" grep -Pzq ' > .* put: .*\n  cat .* get: .*\n.* >> .* append: ' <<<"$usage"
described=$(sed -nE '/^Commands/,/^$/s/^  ([a-z]+)  +[a-z].{30,}/\1/p' <<<"$usage" | xargs)
others=$(sed -n '/^More/,/^$/s/^  .*   //p' <<<"$usage" | xargs)
check_same "it lists all commands" "$described $others" "$(xargs <<<"$commands")"
check_same "it describes the everyday commands" "$described" \
    "status check health machines init token connect remove replace volume umount snapshots backup restore"
check_same "those for groups and shards come last" "nodes ${others#* nodes }" \
    "nodes shards moves settled join leave move"
check "the usage of rgkvd fits 80 columns" test "$("$rgkvd" --help | wc -L)" -le 80
check_same "version is a command, too" "$(run version)" "$(run --version)"
for command in $commands; do
    check "help $command" says 0 "usage: rgkvfs $command" help "$command"
done
check "help options" says 0 "-o timeout=S" help options
offered() { COMP_WORDS=("$work/rgkvfs" "$@") COMP_CWORD=$# COMP_LINE="" && _rgkvfs && echo "${COMPREPLY[*]}"; }
check_same "bash completes a command" "$(offered se)" settled
check_same "also an everyday one" "$(offered vol)" volume
check_same "and a topic of help" "$(offered help op)" options
mkdir help
touch help/file
check "a directory of the name help is a mount point" says 32 "mount point help is not empty" help -o ro
check "but not alone, if it has files" says 0 "usage: rgkvfs" help
check "nor before a topic" says 0 "-o timeout=S" help options

# ---- machines ----

cat >kv/.ctrl/machines <<'TEXT'
copies 3
heal 30m
machine 10.0.0.1:7400 host=kv1 role=voter state=up groups=ctl,101 node=01
machine 10.0.0.2:7400 host=- role=copying state=up groups=101 done_bytes=1024 total_bytes=4096 why="copies the data"
machine 10.0.0.3:7400 host=kv3 role=voter state=silent groups=ctl,101 node=03 heals_in_us=1740000000
machine 10.0.0.14:7400 host=kv14 role=spare state=unheard groups=- node=04 blocked="has too little room"
may_fail 0
TEXT
check_same "a script gets the lines of the file" "$(run machines ./kv)" "$(<kv/.ctrl/machines)"
if has script "the table of machines"; then
    check_same "a terminal gets a table" "$(script -qec "./rgkvfs machines ./kv" /dev/null </dev/null | tr -d '\r')" \
        "HOST  ADDRESS         ROLE     STATE        GROUPS
kv1   10.0.0.1:7400   voter    up           ctl,101
-     10.0.0.2:7400   copying  up           101
kv3   10.0.0.3:7400   voter    unreachable  ctl,101
kv14  10.0.0.14:7400  spare    unknown      -

10.0.0.2:7400 copies the data: 1 KiB of 4 KiB (25%).
kv3 will be replaced in 29 minutes unless it returns.
kv14 has too little room.
Copies: 3. Healing: after 30m. Growth: off.
No machine may fail."
fi
done_testing
