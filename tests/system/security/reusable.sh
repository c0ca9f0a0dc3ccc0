#!/bin/bash
# A reusable credential works from copies of one read-only file, keeps its limits, and can be revoked. An invite in such
# a place fails, and names that remedy.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
one_group
mkdir "$m/app" "$m/other" "$work/secrets" "$work/try"
secrets=$work/secrets

says() { "${@:2}" 2>&1 | grep -E -- "$1" >/dev/null; }
try() { "$rgkvfs" "$controllers" "$work/try" -o "key=$1,timeout=5" && mounted[try]=1; }
new_key() { (umask 077 && "$rgkvfs" invite "$@" "$m" >"$work/$1.key") || die "no key for $1"; }

new_key ci write app max=8M reusable
new_key reader read app reusable
new_key once write app
mount -t tmpfs tmpfs "$secrets" || skip "no tmpfs"
mounted[secrets]=1
install -m 444 "$work"/{ci,once}.key "$RGKVFS_KEY" "$secrets"
install -m 440 "$RGKVFS_KEY" "$secrets/for-group"
install -m 666 "$work/ci.key" "$secrets/writable"
mount -o remount,ro "$secrets"

# ---- copies ----

cp -p "$work/ci.key" "$work/copy.key"
mount_start one "key=$secrets/ci.key" && mount_start two "key=$work/copy.key" || exit 1
check "the first use leaves the file as it is" cmp "$work/ci.key" "$work/copy.key"
echo hello >"$work/one/greeting"
check_same "both mounts show only the directory" "$(ls "$work/two") $(cat "$m/app/greeting")" "greeting hello"
check "another directory is refused" says "may not do that" try "$work/ci.key,prefix=other"
check_errno EDQUOT "the quota holds" dd if=/dev/zero of="$work/two/large" bs=1M count=100 conv=fsync
mount_start reader "key=$work/reader.key" || exit 1
check_fails "a reader writes nothing" touch "$work/reader/file"
check "the name cannot be invited again" says "has this name already" "$rgkvfs" invite ci admin "$m"

# ---- RGKVFS_KEY ----

with_key() { env -C "$work" "RGKVFS_KEY=$1" "$rgkvfs" "${@:2}"; }
check "a command needs no mount" says '^(sound|degraded)' with_key "$secrets/ci.key" status --cluster="$controllers"
check "an invite names the remedy" \
    says "is an invite.*reusable" with_key "$work/once.key" status --cluster="$controllers"
# Root needs no key on the node's machine, so a file that is ignored would lift the limits.
mount_by relative timeout=5 env -C "$work" RGKVFS_KEY=ci.key
check "a relative path counts" test -e "$work/relative/greeting"
install -m 644 "$work/ci.key" "$work/open.key"
check "an unfit file is refused" says "open to other users" with_key "$work/open.key" status --cluster="$controllers"

# ---- modes ----

check "the cluster secret is never open to others" says "open to other users" try "$secrets/key"
check "or to its group" says "open to other users" try "$secrets/for-group"
check "nor is a credential that others may write" says "open to other users" try "$secrets/writable"

# ---- an invite in its place ----

check "a read-only invite" says "Read-only file system, but the first use.*reusable" try "$secrets/once.key"
touch "$work/single"
mount --bind "$work/once.key" "$work/single"
check "an invite that is mounted as a single file" says "is a mount point.*reusable" try "$work/single"
umount "$work/single"
cp -p "$work/once.key" "$work/again.key"
check "these attempts have not used it up" mount_start three "key=$work/once.key"
check "a second copy names the cause" says "again.key is an invite, which works once.*reusable" try "$work/again.key"

# ---- revocation ----

echo "remove ci" >"$m/.ctrl/keys"
for name in one two; do check "the copy $name is revoked" wait_until 10 says "Key was rejected" ls "$work/$name"; done

# ---- a saved token ----

saved_token() { printf '\xef\xbb\xbf# for pi4\r\n\r\n' && fold -w 60 <<<"$token" && echo "# until Monday"; }
export RGKVFS_CONTROLLERS=$controllers
token=$("$rgkvfs" token) || die "no token"
check "the standard input may have what a key file may" "$rgkvfs" token revoke - < <(saved_token)
check "that token was revoked" prints_nothing "$rgkvfs" token list
done_testing
