#!/bin/bash
# The manual's recipe that reloads nginx, with a real nginx on loopback, in namespaces where /etc/nginx is this test's.
if [ -z "${RGKV_OWN_WORLD:-}" ] && [ "$(id -u)" = 0 ] && unshare -m -n true 2>/dev/null; then
    RGKV_OWN_WORLD=1 exec unshare -m -n --propagation private -- bash "$0" "$@"
fi
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
[ -n "${RGKV_OWN_WORLD:-}" ] || skip "no namespaces"
ip link set lo up || skip "no loopback"
limit 180
PATH=${rgkvfs%/*}:$PATH:/usr/sbin
has nginx "the recipe" && has curl "the recipe" || done_testing
one_group
mount_start b || exit 1

# Debian's nginx.conf stays, but without its default site, and with this test's places for files.
mkdir "$work/etc" "$work/source"
cp -a /etc/nginx/. "$work/etc"
rm -f "$work/etc/sites-enabled/default"
sed -i "s,/run/nginx.pid,$work/nginx.pid,; s,^worker_processes .*,worker_processes 1;," "$work/etc/nginx.conf"
must mount --bind "$work/etc" /etc/nginx
for dir in /var/log/nginx /var/lib/nginx; do must mount -t tmpfs tmpfs $dir; done

example recipes/reload-nginx-when-1 | sed "s,/mnt/kv,$work/b,g" >"$work/follow"
example recipes/reload-nginx-when-3 | sed "s,/mnt/kv,$m,g" >"$work/release"
follow() {
    setsid sh "$work/follow" 2>>"$work/said" &
    follower=$!
}
before_cleanup() {
    kill -- "-$follower" "$(cat "$work/nginx.pid")"
} 2>/dev/null

# release VERSION: two files, which nginx accepts only if both have the same version.
release() {
    printf 'map x $v%s { default %s; } # no newline' "$1" "$1" >"$work/source/a.conf"
    echo "server { listen 127.0.0.1:8080; return 200 \$v$1; }" >"$work/source/b.conf"
    env -C "$work/source" sh -e "$work/release"
}
serves() { [ "$(curl -s --noproxy '*' http://127.0.0.1:8080/)" = "$1" ]; }

must nginx
follow
must release 1
check "the first release is awaited" wait_until 30 serves 1
for version in {2..12}; do
    old=$(readlink -f "$m/nginx/current")
    must release "$version"
    rm -r "$old"
done
check "the last of many releases is served" wait_until 30 serves 12
check "no mixture of two was tried" no_match emerg "$work/said"

sed -i 's/default 12/default edited/' "$m/nginx/current/a.conf"
check "a single file is changed" wait_until 30 serves edited
sed -i 's/return/retrun/' "$m/nginx/current/b.conf"
check "a wrong configuration is reported" wait_until 30 grep -q 'unknown directive "retrun"' "$work/said"
check "the old one is served" serves edited
check "and would survive a restart" nginx -qt
must release 13
check "the next release works" wait_until 30 serves 13

kill -- "-$follower"
wait "$follower" 2>/dev/null
must release 14
follow
check "a release while the script was down is loaded" wait_until 30 serves 14
done_testing
