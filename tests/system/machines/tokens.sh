#!/bin/bash
# Tokens: their kinds and their end, clients, and failures of nodes.
. "${top_srcdir:-.}/tests/lib/setup-lib.sh" || exit 1
limit 400
machines_make 5
init_first
put 1 a first
new_token() { on "$1" "$rgkvfs" token "${@:2}"; }
count_tokens() { on "$1" "$rgkvfs" token list | wc -l; }
is_past() { [ "$EPOCHSECONDS" -gt "$1" ]; }

# The logged time of an idle cluster does not count the time before a restart.
short=$(new_token 1 --ttl 5)
short_end=$((EPOCHSECONDS + 5))
end 1 rgkvd
says 2 "rgkvd does not run there" 2 connect "$token" /mnt/kv
must wait_until 20 is_past $short_end
run 1 init /mnt/kv
start_printed 1
says 1 "has expired" 2 connect "$short" /mnt/kv
says 0 "no systemd" 2 connect - /mnt/kv <<<"$token"
set_up 2 connect "$token" /mnt/kv
set_up 3 connect "$token" /mnt/kv
check "a token survives a restart, and serves two machines" wait_until 60 has_voters 3 3

says 0 "for=all seconds_left=3" 2 token list
id=$(cut -d ' ' -f 1 "$work/out")
check "any machine revokes a token" run 3 token revoke "$id"
says 1 "no such token" 3 token revoke "$id"
says 1 "revoked" 4 connect "$token" /mnt/kv
says 0 "may fail" 3 connect "$token" /mnt/kv

# ---- clients, while the first address of the token is dead ----

for_clients=$(new_token 1 --client)
for_all=$(new_token 1)
end 1 rgkvd
says 1 "add --client" 4 connect "$for_clients" /mnt/kv
relabelled=$(python3 - "$for_clients" <<'PY'
import base64, hashlib, sys
data = b"\1" + base64.urlsafe_b64decode(sys.argv[1][6:] + "==")[1:-4]
print("rgkv1-" + base64.urlsafe_b64encode(data + hashlib.sha256(data).digest()[:4]).decode().rstrip("="))
PY
)
says 1 "says: the token is for clients only" 4 connect "$relabelled" /mnt/kv
set_up 4 connect --client "$for_clients" /mnt/kv
check "a client writes" put 4 b client
check_same "the others see it" "$(get 2 b)" client
check_fails "a client has no secret" grep -r cluster= "$work/4/etc/rgkvfs"
check_fails "a client has no node" test -e "$work/4/lib/rgkv"
check_fails "a client makes no invite" put 4 .ctrl/invite "friend admin"
says 1 "needs the cluster secret" 4 token --client
says 1 "is a client of the cluster already" 4 connect "$for_all" /mnt/kv
set_up 1 init /mnt/kv
take_token
check "a token is revoked by its text" run 2 token revoke - <<<"$token"
check "the credential has the host's name" put 2 .ctrl/keys "remove kv4"
says 1 "--fresh gets a new one" 4 connect --client "$for_clients" /mnt/kv
get 4 a >"$work/waited" &
reader=$!
says 0 "former key file" 4 connect --client --fresh "$for_all" /mnt/kv
wait "$reader"
check_same "a waiting program continues with the new credential" "$(cat "$work/waited")" first

check_same "two tokens are valid" "$(count_tokens 3)" 2
check "all tokens can be revoked" run 2 token revoke all
check_same "none is left" "$(count_tokens 3)" 0
check "the client stays" put 4 b again

# ---- a renewed secret, and another cluster at the token's address ----

set_up 5 init /mnt/kv
take_token
put 5 .ctrl/keys renew
says 1 "being renewed" 5 token
check "the renewal ends" wait_until 60 put 5 .ctrl/keys "renew end"
check_same "it has ended the token" "$(count_tokens 5)" 0
says 1 "fingerprint" 4 connect --fresh "$token" /mnt/kv
says 0 rgkv1- 5 token
take_token
end 5 rgkvfs
end 5 rgkvd
rm -r "$work/5"/{etc/rgkvfs,etc/default/*,lib/rgkv}
set_up 5 init /mnt/kv
says 1 "fingerprint" 4 connect --fresh "$token" /mnt/kv
check_same "the client is untouched" "$(get 4 b)" again

# ---- without a majority no node can check the client's credential ----

end 1 rgkvd
end 2 rgkvd
client_lists() { on 4 "$rgkvfs" check "$1" | grep -E "answering: [0-9.]*3:7400; silent: .*start rgkvd on 1 of"; }
check "the client's mount knows which machine runs" wait_until 60 client_lists /mnt/kv
check "so does its command without the mount" wait_until 60 client_lists --cluster
done_testing
