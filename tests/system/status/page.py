"""page.py URL WORK PID1 PID2 PID3 ADDR3 ADDR4: watches the page of node 1, while nodes 3, 2 and 1 are killed in turn.
Node 4 is a spare. The cluster is mounted at WORK/a."""
import json
import os
import signal
import sys

from browser import Browser

url, work, pid1, pid2, pid3, addr3, addr4 = sys.argv[1:]

# The cluster accepts no such address, so the reply is changed on its way. It also gets 4,096 shards and a move.
HOSTILE = '"><img src=x onerror=alert(1)><script>alert(1)</script>\u202e' + "W" * 100
TAMPER = """
    window.realFetch = fetch;
    window.fetch = async (path, options) => {
        const text = await (await realFetch(path, options)).text();
        const texts = /^(addr|text|advice|detail|command|version|id|name|owner|host|options|directory)$/;
        const hostile = (key, value) => (texts.test(key) && value?.at ? value + %s : value);
        const reply = JSON.parse(text, hostile);
        if (path === "status.json") {
            reply.shards.holders = Array(4096).fill(101);
            reply.moves = [{ shard: 7, from: 101, to: 102, progress: { done_bytes: 1, total_bytes: 4 } }];
            reply.growth.step = { text: "shard 7 moves", why: "to heal", waits: { text: "delta is missing" } };
            reply.growth.left = { steps: 3, bytes: 5 << 20, us: 600e6, at_least: false };
        }
        if (path === "volumes.json")
            reply.volumes.forEach(volume => { volume.rollback = { snapshot: hostile("name", "monday") }; });
        return new Response(JSON.stringify(reply));
    }""" % json.dumps(HOSTILE)


def text(selector):
    return f"(document.querySelector('{selector}')?.textContent ?? '')"


def count(selector):
    return f"document.querySelectorAll('{selector}').length"


def write():
    with open(f"{work}/a/file", "w") as f:
        f.write("some traffic\n")


def write_and_read():
    with open(f"{work}/a/large", "wb") as f:
        f.write(b"x" * 100_000)
    with open(f"{work}/a/large", "rb") as f:
        f.read()


def check_layout(browser, name):
    backgrounds = set()
    for width, scheme in (360, "dark"), (1100, "light"):
        browser.resize(width, scheme)
        root = "document.documentElement"
        assert browser.evaluate(f"{root}.scrollWidth <= {root}.clientWidth"), f"{name}: wider than {width} pixels"
        backgrounds.add(browser.evaluate(f"getComputedStyle({root}).backgroundColor"))
        if "SCREENSHOTS" in os.environ:
            browser.screenshot(f"{os.environ['SCREENSHOTS']}/{name}-{width}.png")
    assert len(backgrounds) == 2, "the page ignores the colour scheme"


def a_sound_cluster_is_shown_whole(browser):
    browser.wait_until(f"{text('h1')} === 'sound'")
    browser.wait_until(f"{count('#machines .host')} === 4")
    assert browser.evaluate(count("#machines tbody tr")) == 4
    assert browser.evaluate(count("#groups article")) == 2
    assert browser.evaluate(count(".map .group-0")) == int(os.environ.get("SHARDS", 256))
    browser.wait_until(f"{count('#rates .write polyline')} && {count('#latency .write polyline')}", write)
    for place in "first", "last":
        browser.wait_until(f"/[KM]iB$/.test({text(f'#bytes .legend span:{place}-child b')})", write_and_read)
    check_layout(browser, "sound")


def a_volume_is_shown_with_its_owner(browser):
    browser.wait_until(f"{text('#volumes tbody th')} === 'db' && {text('#volumes tbody td')} === 'bravo'")
    browser.wait_until(f"{text('#volumes tbody tr + tr')}.search(/^photosnone.*0 B0% of 1 MiBsnapshots=off$/) === 0")
    check_layout(browser, "volumes")


def the_directories_of_the_plugin_are_no_volumes(browser):
    for name in ".volumes", ".removed-old-1":
        os.mkdir(f"{work}/a/{name}")
    browser.wait_until(f"{text('#volumes h2')}.includes('1 removed volume')")
    assert browser.evaluate(count("#volumes tbody tr")) == 2
    assert "old-1 (0 B)" in browser.evaluate(text("#volumes .removed"))


def a_full_directory_is_marked_while_it_is_full(browser):
    with open(f"{work}/a/photos/large", "wb") as f:
        f.write(b"x" * 1000 * 1024)
    browser.wait_until(f"{text('#volumes .badge')} === 'full' && {text('.problem h3')}.includes('photos is full')")
    assert browser.evaluate(text("h1")) == "sound" and "outside of full" in browser.evaluate(text("#state"))
    assert browser.evaluate(f"/Free[0-9.]+ .iB/.test({text('#figures')})")
    check_layout(browser, "full")
    os.remove(f"{work}/a/photos/large")
    browser.wait_until(f"{count('#volumes .badge, .problem')} === 0")


def the_age_of_the_backup_is_shown(browser):
    browser.wait_until(f"/Backup[0-9]+ [a-z]+ old/.test({text('#figures')})")


def rendered(browser, module, function, change):
    """Returns the text that a function of the page makes of the present status, after a change to it."""
    return browser.evaluate(f"""(async () => {{
        const status = await (await fetch("status.json")).json();
        {change};
        const nodes = (await import("./{module}.js")).{function}(status).flat().filter(Boolean);
        return nodes.map(node => node.textContent + (node.querySelector(".badge.down") ? " RED" : "")).join(" ");
    }})()""")


def a_first_backup_and_a_former_owner_are_no_alarm(browser):
    shown = rendered(browser, "cluster", "figures", "Object.assign(status.backup, {age_s: null, running: true})")
    assert "Backuprunning" in shown and "none" not in shown, shown
    shown = rendered(browser, "inventory", "mounts", "status.mounts.forEach(mount => mount.volume_lost = true)")
    assert "volume db former owner" in shown and "RED" not in shown, shown


def three_machines_with_growth_are_no_alarm_and_have_one_size(browser):
    shown = rendered(browser, "cluster", "figures", """Object.assign(status.growth, {mode: "on",
        room: {stored_bytes: 7 << 20, capacity_bytes: 28 << 20, directory_max_bytes: 28 << 20},
        after_loss: {can_heal: false, missing_bytes: null}})""")
    assert "Healing would need1 more machine" in shown and "cannot" not in shown, shown
    assert "Space used25% of 28 MiB" in shown and "7 MiB" not in shown, shown


def a_machine_that_the_leader_has_never_heard_is_unreachable(browser):
    unheard = "status.nodes[0].state = status.replica_groups[0].members[0].state = 'unheard'"
    for part in "machines", "groups":
        shown = rendered(browser, "cluster", part, unheard)
        assert "unreachable" in shown and "unheard" not in shown, shown
    shown = rendered(browser, "cluster", "machines", unheard + "; status.problems.push({kind: 'new_leader'})")
    assert "unknown" in shown and "RED" not in shown, shown


def hosts_spares_and_mounts_are_shown(browser):
    browser.wait_until(f"/delta [0-9.:]*upspare/.test({text('#machines')}) && {text('#figures')}.includes('Spares1')")
    browser.wait_until(f"{count('#mounts tbody tr')} === 2 && /bravo [0-9.]*upvolume db/.test({text('#mounts')})")
    browser.wait_until(f"{text('#mounts')}.includes('timeout=10') && {text('#groups')}.includes('charlie {addr3}')")


def command(name, line):
    with open(f"{work}/a/.ctrl/{name}", "w") as f:
        f.write(f"{line}\n")


def fewer_copies_are_shown_while_they_last(browser):
    command("join", f"102 {addr4}")
    browser.wait_until(f"{text('h1')} === 'degraded' && {text('#problems')}.includes('102')")
    browser.wait_until(f"{text('#groups article:last-child:has(.badge.degraded)')}.includes('1 copy')")
    check_layout(browser, "fewer-copies")
    command("leave", "102")
    browser.wait_until(f"{text('h1')} === 'sound' && {count('#groups article')} === 2")


def a_dead_machine_is_named_with_a_command(browser):
    os.kill(int(pid3), signal.SIGKILL)
    browser.wait_until(f"{text('h1')} === 'degraded' && {text('.problem h3')}.includes('charlie: {addr3}')")
    browser.wait_until(f"{text('.problem code')}.includes('replace') && {count('#machines .badge.down')} === 1")
    browser.wait_until(f"{text('.problem li')}.includes('rebooting') && {text('.problem ol')}.includes('On charlie')")
    browser.wait_until(f"{text('#events')}.includes('charlie ({addr3}) was lost')")
    check_layout(browser, "degraded")


def hostile_text_stays_text(browser):
    browser.evaluate(TAMPER)
    browser.wait_until(f"{text('#machines .address')}.endsWith({json.dumps(HOSTILE)})")
    browser.wait_until(f"{text('#volumes tbody td .address')}.endsWith({json.dumps(HOSTILE)})")
    browser.wait_until(f"{text('#volumes td:last-child')}.endsWith({json.dumps('rollback to monday' + HOSTILE)})")
    browser.wait_until(f"{text('#mounts .host')}.endsWith({json.dumps(HOSTILE)})")
    assert browser.evaluate(count("body img, body script")) == 0
    assert browser.evaluate(count(".map i")) == 4096
    assert browser.evaluate("[...document.querySelectorAll('#work progress')].some(bar => bar.position === 0.25)")
    browser.wait_until(f"/waits, because delta is missing.*MiB in 3 steps · about 10/.test({text('#work')})")
    check_layout(browser, "hostile")
    browser.evaluate("window.fetch = realFetch")
    browser.wait_until(f"!{text('#machines')}.includes('script')")


def without_a_majority_no_old_figure_is_shown(browser):
    os.kill(int(pid2), signal.SIGKILL)
    browser.wait_until(f"{text('h1')} === 'down' && {text('.problem h3')}.includes('No controller answers')")
    assert browser.evaluate(count("#figures .card, #mounts tr, #groups article, .map")) == 0
    browser.wait_until(f"{count('#machines .badge.down')} === 2 && /alpha [0-9.:]*answering/.test({text('#machines')})")
    assert f"charlie {addr3}unreachable" in browser.evaluate(text("#machines"))
    check_layout(browser, "down")


def nothing_failed_and_nothing_came_from_elsewhere(browser):
    assert not browser.seen("Runtime.exceptionThrown"), browser.seen("Runtime.exceptionThrown")
    assert not [log for log in browser.seen("Log.entryAdded") if log["entry"]["source"] == "security"], browser.events
    requests = [event["request"]["url"] for event in browser.seen("Network.requestWillBeSent")]
    assert requests and all(request.startswith((f"{url}/", "data:")) for request in requests), requests


def the_page_says_when_it_loses_its_node(browser):
    os.kill(int(pid1), signal.SIGKILL)
    browser.wait_until(f"{text('h1')} === 'unknown' && {text('#state')}.includes('lost its node')")
    check_layout(browser, "lost")


with Browser(f"{work}/chromium") as tab:
    tab.call("Page.navigate", url=url)
    a_sound_cluster_is_shown_whole(tab)
    a_volume_is_shown_with_its_owner(tab)
    the_directories_of_the_plugin_are_no_volumes(tab)
    a_full_directory_is_marked_while_it_is_full(tab)
    the_age_of_the_backup_is_shown(tab)
    hosts_spares_and_mounts_are_shown(tab)
    a_first_backup_and_a_former_owner_are_no_alarm(tab)
    three_machines_with_growth_are_no_alarm_and_have_one_size(tab)
    a_machine_that_the_leader_has_never_heard_is_unreachable(tab)
    fewer_copies_are_shown_while_they_last(tab)
    a_dead_machine_is_named_with_a_command(tab)
    hostile_text_stays_text(tab)
    without_a_majority_no_old_figure_is_shown(tab)
    the_page_says_when_it_loses_its_node(tab)
    nothing_failed_and_nothing_came_from_elsewhere(tab)
