"""state_json.py RGKVFS MOUNT [KEY]: each --json output has the keys and types that release 0.4.1 made of the texts.

The list KEY of `status --json` must not be empty. The cluster must be at rest."""
import json
import re
import shlex
import subprocess
import sys

rgkvfs, mount = sys.argv[1:3]
POSITIONAL = {"nodes": ["addr"], "shards": ["shard", "group", "state", "epoch"], "moves": ["shard"], "lost": ["addr"]}
CHANGING = re.compile(r"_us$|^disk_|^memory$|^since$")


def typed(word):
    return int(word) if re.fullmatch(r"0|[1-9][0-9]{0,14}", word) else word


def row(kind, line):
    names, words = POSITIONAL[kind], shlex.split(line)
    pairs = list(zip(names, words)) + [word.split("=", 1) for word in words[len(names):]]
    return {key: typed(value) for key, value in pairs}


def lines(name):
    with open(f"{mount}/.ctrl/{name}", encoding="utf-8") as file:
        return file.read().splitlines()


def health():
    first, *rest = lines("health")
    result = {"health": first, "groups": {}, "why": [], "survives": {}, "lost": [], "do": []}
    for word, tail in (line.split(" ", 1) for line in rest):
        if word in ("why", "do"):
            result[word].append(tail)
        elif word == "lost":
            result[word].append(row(word, tail))
        elif word == "survives":
            result[word][tail.split()[0]] = typed(tail.split()[1])
        else:
            result["groups"][word] = tail
    return result


def assert_contains(got, wanted, key):
    assert type(got) is type(wanted), (key, got, wanted)
    if isinstance(wanted, dict):
        for name, value in wanted.items():
            assert_contains(got[name], value, name)
    elif isinstance(wanted, list):
        assert len(got) == len(wanted), (key, got, wanted)
        for one, other in zip(got, wanted):
            assert_contains(one, other, key)
    elif not CHANGING.search(key):
        assert got == wanted, (key, got, wanted)


def command(name):
    return json.loads(subprocess.run([rgkvfs, name, "--json", mount], stdout=subprocess.PIPE, check=False).stdout)


texts = {name: [row(name, line) for line in lines(name)] for name in ("nodes", "shards", "moves")}
texts["health"] = health()
texts["status"] = {**texts["health"], "nodes": texts["nodes"], "moves": texts["moves"]}
for name, wanted in texts.items():
    assert_contains(command(name), wanted, name)
assert all(texts["status"][key] for key in sys.argv[3:]) and texts["nodes"] and texts["shards"]
