#!/bin/bash
# rgkvfs export and import: a round trip, prefixes, rights, the files of etcd and Consul, and keys that are refused.
. "${top_srcdir:-.}/tests/lib/keys-lib.sh" || exit 1
limit 180
keys_cluster_start
umask 022

keys_of() { "$rgkvfs" export "$@" | jq -r '.key // empty' | paste -sd' '; }
describe() { (cd "$1" && find . -printf '%p %y %m %l\n' | sort); }

# ---- a round trip ----

mkdir -p "$m"/app/{db/users,db-old,empty,private} && cd "$m/app" || exit 1
printf 'é "q" \\ \t\e[0m\n' >db/text && printf '\0\xff' >db/binary && : >db/users/none && echo 1 >db-old/f
echo x >$'odd\xff\n' && echo secret >private/key && echo true >run && ln -s db/text current && ln db/text hard
head -c 1500000 /dev/urandom >medium && head -c 5000001 /dev/urandom >large && truncate -s 600K sparse
chmod 700 . private && chmod 600 private/key && chmod 755 run
cd "$work" || exit 1
check "export" "$rgkvfs" export "$work/b/app" >all.json
check_same "each line is JSON" "$(jq -c . all.json | wc -l)" "$(wc -l <all.json)"
check "the text is ASCII" no_match -P '[^ -~]' all.json
check_same "import" "$(kv import "$m/copy/of/app" all.json)" 0
check "has all contents" diff -r --no-dereference "$m/app" "$work/b/copy/of/app"
check "and all modes" diff <(describe "$m/app") <(describe "$m/copy/of/app")
echo changed | tee "$m/copy/of/app/run" >"$m/copy/of/app/hard" && rm "$m/copy/of/app/db/text"
check "keys that exist are named" \
    says "3 *hard: it exists; --overwrite*nothing was imported" "$(kv import "$m/copy/of/app" all.json)"
check "before any change" test ! -e "$m/copy/of/app/db/text"
check_same "--overwrite" "$(kv import --overwrite "$m/copy/of/app" <all.json)" 0
check "replaces them" diff -r --no-dereference "$m/app" "$m/copy/of/app"
"$rgkvfs" put --ttl 1h "$m/brief/key" v && "$rgkvfs" export "$m/brief" | "$rgkvfs" import "$m/brief2"
check "a key keeps its TTL" says "3[0-9][0-9][0-9]" "$("$rgkvfs" get --json "$m/brief2/key" | jq .ttl)"

# ---- what an import does not widen, shorten or replace ----

mkdir -m 1777 "$m/odd" && mkfifo "$m/odd/pipe" && echo 1 >"$m/odd/a" && ln "$m/odd/a" "$m/odd/b"
check "a pipe is left out" \
    says "0 pipe: warning: left out*" "$(outcome sh -c '"$0" export "$1" >odd.json' "$rgkvfs" "$m/odd")"
check "and never replaced" \
    says "3 *pipe or a socket*" "$(echo '{"key":"pipe","link":"x"}' | kv import --overwrite "$m/odd")"
(umask 0 && "$rgkvfs" import "$m/odd2" odd.json)
check_same "no umask widens a mode" "$(stat -c %a "$m/odd2" "$m/odd2/a" | paste -sd' ')" "755 644"
check "an open directory is named" says "3 *more users*" "$(echo '{"key":"./","mode":"0700"}' | kv import "$m/odd2")"
check_same "hard links are overwritten" "$(grep -v '"./"' odd.json | kv import --overwrite "$m/odd")" 0
check_same "so is a key with a TTL" \
    "$(echo '{"key":"key","value":"s","mode":"0600"}' | kv import --overwrite "$m/brief2")" 0
check_same "which loses it, and its readers" \
    "$("$rgkvfs" get --json "$m/brief2/key" | jq -c '[.value, .ttl, .mode]')" '["s",null,"0600"]'
printf '{"key":"big","value":"%02000000d","mode":"0400","ttl":100}\n' 0 >big.json
check_same "a user imports a large read-only key" "$(kv_as 1000 import "$m/odd" <big.json)" 0
check_same "with its TTL" "$("$rgkvfs" get --json "$m/odd/big" | jq -c '[.ttl, .mode]')" '[100,"0400"]'
rm -r "$m/odd" "$m/odd2"

# ---- prefixes, and the root ----

chmod 755 "$m/app"
check_same "a prefix" "$(keys_of --prefix db "$m/app")" "db/binary db/text db/users/none db-old/f"
check_same "with directories" "$(keys_of --prefix db/t "$m/app")" "db/text"
check_same "that nothing has" "$(keys_of --prefix zz "$m/app")" ""
check "and one that leaves the directory" says "3 *prefix*" "$(kv export --prefix ../brief/ "$m/app")"
check "a missing directory" says "1 *no such directory" "$(kv export "$m/none")"
check "a file" says "3 *not a directory*" "$(kv export "$m/app/run")"
echo top >"$m/top" && mkdir "$m/vol" && setfattr -n trusted.rgkv.private -v 1 "$m/vol" && touch "$m/vol/f"
check "the root is exported" "$rgkvfs" export "$m" >root.json
check_same "with a revision for each directory" "$(jq -r '.directory // empty' root.json | sort | paste -sd' ')" \
    "app brief brief2 copy vol"
check_same "and imported" "$(kv import "$m/whole" root.json) $(cat "$m/whole/top")" "0 top"
check "without the cluster's own files" no_match -E '"key":"\.(rgkvfs-keys|volumes)' root.json
mkdir "$m/.rgkvfs-keys" && touch "$m/.rgkvfs-keys"/{1..1100}
check_same "a user's directory with the name of the key list keeps that name, over several pages" \
    "$("$rgkvfs" export "$m" | grep -cE '"(key|directory)":"\.rgkvfs-keys(/[0-9]+)?"')" 1101
"$rgkvfs" del --prefix "$m/.rgkvfs-keys" && echo mine >"$m/.rgkvfs-keys"
check_same "and so does a file" "$(keys_of --prefix .rgkvfs "$m")" .rgkvfs-keys
check_same "a reader may leave" "$(set -o pipefail && "$rgkvfs" export "$m" | head -c 1; echo " $?")" "{ 0"
check "a full disk is an error" says "3 *No space*" "$(outcome sh -c '"$0" export "$1" >/dev/full' "$rgkvfs" "$m/app")"

# ---- rights ----

chmod 600 "$m/app/db/text" && chmod 744 "$m/app/db-old"
as 1000 "$rgkvfs" export "$m/app" >user.json 2>user.err
check_same "an export that lacks keys fails" $? 3
check_same "and names them" "$(cut -d: -f2 user.err | paste -sd '')" " db/text db-old/ hard private/"
check "it has the others" grep -q '"key":"db/binary"' user.json
check "and no secret" no_match -E 'secret|private|db-old' user.json
check "nor does the root show a private volume" says "3 *vol/: left out*" "$(kv_as 1000 export --prefix vol "$m")"
check "import obeys modes" says "3 *forbids it*" "$(echo '{"key":"k","value":""}' | kv_as 1000 import "$m/app")"

# ---- other stores ----

cat >etcd.json <<'END'
{"header":{"cluster_id":14841639068965178418,"member_id":10276657743932975437,"revision":5,"raft_term":2},"kvs":[
{"key":"L2RiL2hvc3Q=","create_revision":2,"mod_revision":2,"version":1,"value":"AP8K"},
{"key":"L2RiL25vbmU=","create_revision":3,"mod_revision":3,"version":1,"lease":7587847878767953426}],"count":2}
END
cat >consul.json <<'END'
[
	{ "key": "db/", "flags": 0, "value": "" },
	{ "key": "db/host", "flags": 0, "value": "AP8K" },
	{ "key": "db/none", "flags": 0, "value": null }
]
END
printf '%s\n' '{"key":"db/host","value_base64":"AP8K"}' '' '{"key":"db/none","value":""}' >own.json
mkdir -p wanted/db && printf '\0\xff\n' >wanted/db/host && : >wanted/db/none
for store in etcd consul own; do
    sed 's/$/\r/' $store.json >crlf && iconv -t UTF-16 crlf >utf16 && { printf '\xef\xbb\xbf' && cat crlf; } >bom
    jq . $store.json >indented
    for file in $store.json crlf utf16 bom indented; do
        check "$store: $file" "$rgkvfs" import "$m/from/$store/$file" $file 2>warning
        check "gives the keys" diff -r wanted "$m/from/$store/$file"
    done
done
check "a lease of etcd is not dropped silently" \
    says "0 warning: 1 keys have leases*" "$(kv import "$m/from/lease" etcd.json)"

# ---- keys that are refused ----

mkdir -p "$m/target/dir" "$m/elsewhere" && ln -s ../elsewhere "$m/target/link" && touch "$m/target/file"
# refused PATTERN LINE…: an import of these lines and a good one fails, and changes nothing.
refused() {
    check "refused: ${*:2}" \
        says "3 *$1*" "$(printf '%s\n' '{"key":"good","value":""}' "${@:2}" | kv import --overwrite "$m/target")"
    check_same "nothing was changed" \
        "$(ls "$m/target" "$m/elsewhere" | paste -sd' ')" "$m/elsewhere:  $m/target: dir file link"
}
key() { echo "{\"key\":\"$1\",\"value\":\"v\"}"; }
refused "a/b: it has a value, and is also" "$(key a/b/c)" "$(key a/b-)" "$(key a/b)"
refused "twice" "$(key /a)" "$(key a)"
for name in ../elsewhere/f a/./b; do refused "are refused" "$(key $name)"; done
for name in .ctrl/join a/.snapshots .volumes/v; do refused reserved "$(key $name)"; done
refused "two slashes" "$(key a//b)"
refused NUL "$(key 'a\u0000b')"
refused empty "$(key "")"
refused 255 "$(key "$(printf '%0256d' 0)")"
refused 1024 "$(key "$(printf '%0200d/' 1 2 3 4 5)$(printf '%020d' 0)")"
for name in link link/f; do refused "symbolic link" "$(key $name)"; done
refused "directory of another" '{"key":"l","link":"../elsewhere"}' "$(key l/f)"
refused "as a directory" "$(key dir)"
refused "as a file" "$(key file/f)"
refused "line 2*port*in quotes" '{"key":"port","value":80}'
refused "line 3*not JSON" '' '{"key":"cut","val'
refused "base64" '{"key":"k","value_base64":"a b"}'
refused "Consul" '[{"key":"k","value":"abcd"}]'
refused "cut off" "$(head -n 1 all.json)"
refused "cut off" "$(head -n -1 root.json)"
refused "--limit" '{"header":{},"kvs":[],"more":true}'
check "an empty input" says "3 *no keys" "$(kv import "$m/target" </dev/null)"
check "another output of etcdctl" says "3 *no keys" "$(echo '{"header":{},"members":[]}' | kv import "$m/target")"
done_testing
