#!/bin/bash
# rgkvfs get, put and del: values, conditions, rights, each kind of mount, no mount, and an outage.
. "${top_srcdir:-.}/tests/lib/keys-lib.sh" || exit 1
limit 180
keys_cluster_start

# ---- values ----

check_same "put makes the parents" "$(kv put "$m/app/db/host" 10.0.0.5) $(cat "$work/b/app/db/host")" "0 10.0.0.5"
check "get adds no newline" cmp <("$rgkvfs" get "$work/b/app/db/host") <(printf 10.0.0.5)
check_same "a path may be relative" "$(cd "$m/app" && kv get db/../db/host)" "0 10.0.0.5"
head -c 900000 /dev/urandom >"$work/binary"
printf 'commit\n' >"$work/command" && printf '\xff\xfea\0\r\n' >"$work/utf16" && : >"$work/empty"
for value in binary command utf16 empty; do
    check "put reads the value $value" "$rgkvfs" put "$m/app/$value" <"$work/$value"
    check "it stays intact" cmp <("$rgkvfs" get "$work/b/app/$value") "$work/$value"
done
for name in '#a' 'a b' $'a\nb' 'a"\b' $'\xff' -x; do
    check_same "an odd name" "$(cd "$m/app" && kv put -- "$name" -1) $(cat "$m/app/$name")" "0 -1"
    check_same "is removed" "$(kv del "$m/app/$name")" 0
done
head -c 9000000 /dev/urandom | tee "$m/app/large" >"$work/large"
check "get prints a large file" cmp <("$rgkvfs" get "$work/b/app/large") "$work/large"
check "also as JSON" cmp <("$rgkvfs" get --json "$m/app/large" | jq -r .value_base64 | base64 -d) "$work/large"
check "endless input is refused" says "3 *1,000,000 bytes*" "$(kv put "$m/app/db/host" </dev/zero)"
check "a missing key" says "1 *: no such key" "$(kv get "$m/app/none/none")"
check "cannot be removed" says "1 *: no such key" "$(kv del "$m/app/none")"
for command in get del; do check "$command of a directory" says "3 *directory*" "$(kv $command "$m/app/db")"; done
check "a key below a file" says "3 *not a directory*" "$(kv put "$m/app/db/host/port" 1)"
check "a path outside of all mounts" says "3 *not below the mount point*" "$(kv put "$work/stray" 1)"
check "a control file" says "3 *control file*" "$(kv put "$m/.ctrl/join" 1)"
check "a value that looks like an option" says "3 *write -- before*" "$(kv put "$m/app/n" -1)"
ln -s db/host "$m/app/link"
check_same "get and put follow a link" "$(kv put "$m/app/link" 2) $(kv get "$m/app/link")" "0 0 2"
check_same "del removes the link" "$(kv del "$m/app/link") $(cat "$m/app/db/host")" "0 2"

check "parents and odd values log nothing" no_match -E "put app/db/host: no such|WARNING" "$m/.ctrl/error"

# ---- conditions ----

etag=$("$rgkvfs" get --json "$m/app/db/host" | jq -r .etag)
check_same "the etag is the file's" "$etag" \
    "$(getfattr --absolute-names --only-values -n user.rgkv.etag "$m/app/db/host")"
check_same "--if holds" "$(kv put --if "$etag" "$m/app/db/host" 3)" 0
check "only once" says "1 *condition does not hold" "$(kv put --if "$etag" "$m/app/db/host" 4)"
check "also for del" says "1 *" "$(kv del --if "$etag" "$m/app/db/host")"
check "--if-absent" says "1 *" "$(kv put --if-absent "$m/app/db/host" 5)"
check "an empty etag is no condition" says "3 *" "$(kv put --if "" "$m/app/db/host" 6)"
check_same "these have changed nothing" "$(cat "$m/app/db/host")" 3
check "a false condition" says "1 *" "$(kv put --if "$etag" "$m/new/dir/key" 1)"
check "makes no directory" test ! -e "$m/new"
racers=()
for i in 1 2 3 4 5 6; do
    kv put --if-absent "$work/$([ $((i % 2)) = 0 ] && echo a || echo b)/race/a/b/key" $i >"$work/racer$i" &
    racers+=($!)
done
wait "${racers[@]}"
check_same "one racer wins, and makes the parents" "$(cut -c1 "$work"/racer? | sort | tr -d '\n')" 011111
check_same "--ttl" "$(kv put --ttl 1s "$m/app/brief" x)" 0
check "ends the key" wait_until 20 test ! -e "$work/b/app/brief"
check "--ttl 0 names the remedy" says "3 *--ttl must be*leave it out*" "$(kv put --ttl 0 "$m/app/never" x)"

# ---- trees ----

mkdir -p "$m"/app/tree/{a/b,empty} "$m/app/tree2" && touch "$m/app/tree2/f" "$m/app/tree/a/b/f"
seq -f '{"key":"many/%g","value":"v"}' 2500 | "$rgkvfs" import "$m/app/tree"
ln "$m/app/tree/many/1" "$m/app/tree/many/1a" && ln -s ../tree2 "$m/app/tree/link"
exec {open}<"$m/app/tree/many/7"
for path in "" "$m" "$m/" "$m/app/.." "$m/app/."; do
    check "del --prefix refuses '$path'" says "3 *" "$(kv del --prefix "$path")"
done
check_same "del --prefix" "$(kv del --prefix "$m/app/tree/")" 0
check_same "matches whole names, and follows no link" "$(cd "$work/b/app" && find tree*)" $'tree2\ntree2/f'
check_same "an open file stays readable" "$(cat <&"$open")" v
exec {open}<&-
mkdir -p "$m/twice" && seq -f '{"key":"d/%g","value":"v"}' 1500 | "$rgkvfs" import "$m/twice"
kv del --prefix "$work/b/twice" >"$work/other" &
check "two removals at once" says "[01]*" "$(kv del --prefix "$m/twice")"
wait $!
check "both end well" says "[01]*" "$(cat "$work/other")"
check "and the tree is gone" test ! -e "$m/twice"

# transactions ARGUMENT…: runs rgkvfs, and prints how many transactions it has sent, and how many of them have failed.
transactions() {
    rm -f "$work"/trace.*
    # LeakSanitizer does not work under strace.
    ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 strace -ff -qq -e trace=write -o "$work/trace" "$rgkvfs" "$@" ||
        return 1
    grep -hE '"(rm|put|if) ' "$work"/trace.* | awk '/= -1 / { failed++ } END { print NR, failed + 0 }'
}
if has strace "the counts of transactions"; then
    mkdir "$m/links" && touch "$m/links/0" && for i in {1..20}; do ln "$m/links/0" "$m/links/$i"; done
    check_same "hard links cause no retries" "$(transactions del --prefix "$m/links")" "21 0"
    deep=deep$(printf '/d%.0s' {1..254})
    mkdir -p "$m/$deep" && seq -f '{"key":"%g","value":"v"}' 64 >"$work/input"
    check_same "long paths get short transactions" "$(transactions import "$m/$deep" "$work/input")" "8 0"
    check_same "also in del" "$(transactions del --prefix "$m/$deep")" "4 0"
fi

# ---- rights ----

mkdir -p "$m/home/closed" "$m/home/mine/theirs" && chown 1000 "$m/home/mine" && chmod 700 "$m/home/closed"
echo s | tee "$m/home/closed/f" "$m/home/secret" "$m/home/mine/theirs/f" >/dev/null && chmod 600 "$m/home/secret"
chmod 644 "$work/keys/key" && install -m 600 -o 1000 "$work/keys/key" "$work/user-key" && chmod 600 "$work/keys/key"
for way in mount cluster; do
    # user COMMAND KEY [ARGUMENT…]
    user() {
        if [ $way = mount ]; then kv_as 1000 "$1" "$m/$2" "${@:3}"; else
            RGKVFS_KEY=$work/user-key kv_as 1000 "$1" --cluster="$controllers" "${@:2}"
        fi
    }
    for key in secret closed/f closed/none; do check "$way: get $key" says "3 *" "$(user get home/$key)"; done
    check "$way: put obeys modes" says "3 *forbids it" "$(user put home/new 1)"
    check_same "$way: the user's own key" "$(user put home/mine/d/k 1) $(stat -c %u "$m/home/mine/d/k")" "0 1000"
    check_same "$way: and tree" "$(user del home/mine/d --prefix)" 0
    check "$way: del obeys modes" says "3 *forbids it" "$(user del home/mine/theirs --prefix)"
    mkdir -p "$m/home/empty"
    check "$way: also those of directories" says "3 *forbids it" "$(user del home/empty --prefix)"
done
check "nothing was removed" test -e "$m/home/mine/theirs/f" -a -d "$m/home/empty"
setfacl -m u:1000:r "$m/home/secret"
check_same "an access control list counts" \
    "$(kv_as 1000 get "$m/home/secret") $(kv_as 1001 get "$m/home/secret" | cut -c1)" "0 s 3"
# shellcheck disable=SC2016
check "a covered key stays hidden" prints_no theirs/f unshare -m sh -c \
    'mount -t tmpfs none "$1/home/mine/theirs" && { "$2" export "$1/home" || true; }' sh "$m" "$rgkvfs"

# ---- other mounts, and none ----

mount_start ro ro && mount_start prefix prefix=app/db && mount_start volume volume=vol || exit 1
check_same "a read-only mount reads" "$(kv get "$work/ro/app/db/host")" "0 3"
check "and does not write" says "3 *read-only*" "$(kv put "$work/ro/app/db/host" 1)"
check_same "a mount of a prefix" "$(kv put "$work/prefix/a/b" 1) $(kv get "$m/app/db/a/b")" "0 0 1"
echo -n queued >"$work/volume/f"
check_same "get sees the writes of a volume's owner" "$(kv get "$work/volume/f")" "0 queued"
check "the owner is sent to ordinary tools" says "3 *ordinary tools" "$(kv put "$work/volume/f" 1)"
for command in "put $m/vol/f 1" "del --prefix $m/vol"; do
    # shellcheck disable=SC2086
    check "another mount cannot change a volume" says "3 *volume*" "$(kv $command)"
done
check_same "no mount" "$(kv put --cluster="$controllers" /app/x 1) $(kv get --cluster="$controllers" app/x)" "0 0 1"
credential writer "write app/db max=64K" && credential reader "read app/db"
check_same "a credential has its directory" "$(by writer put k 1) $(cat "$m/app/db/k")" "0 1"
check "a misspelt key file grants nothing" says "3 *keys/none*" "$(by none get k)"
check "a key has no mount point" says "3 *without the mount point" "$(by writer put "$m/app/db/k" 2)"
check "cannot leave it" says "3 *has a ..*" "$(by writer get ../x)"
check "cannot remove it" says "3 *root*" "$(by writer del --prefix /)"
check_same "one for reading reads" "$(by reader get k)" "0 1"
check "exports" says '0 *"key":"a/b"*' "$(by reader export /)"
for command in "put k 2" "del k" "del --prefix a"; do
    # shellcheck disable=SC2086
    check "but cannot $command" says "3 *" "$(by reader $command)"
done
is_full() { [[ $(by writer put "$RANDOM" "$(printf %040000d 0)") == "3 "*"that is full" ]]; }
check "a credential's limit holds" wait_until 10 is_full
check_same "it removes a tree" "$(by writer del --prefix a)" 0
mkdir "$m/app/gone" && credential orphan "write app/gone" && rmdir "$m/app/gone"
check "a credential without its directory" says "3 *directory does not exist*" "$(by orphan get k)"
echo "remove writer" >"$m/.ctrl/keys"
is_revoked() { [[ $(by writer get k) == "2 "* ]]; }
check "a revoked credential is refused" wait_until 30 is_revoked

# ---- an outage ----

mount_stop volume
node_kill 1 && node_kill 2
echo timeout=1 >"$m/.ctrl/mount/options"
check "get says that the cluster is down, not that the key is missing" says "2 *" "$(kv get "$m/app/unseen")"
done_testing
