"""Measures in turns, and reports figures beside their targets. figures-lib.sh sets the rounds and their length."""
import os, statistics, time

ROUNDS, SECONDS = int(os.environ["BENCH_ROUNDS"]), float(os.environ["BENCH_SECONDS"])
missed = []


def report(figure, target, met):
    print(f"{figure}   (target: {target}{'' if met else '; MISSED'})", flush=True)
    if not met: missed.append(figure)


def take_turns(*measures):
    """The results of each measure, one for each round. The order is reversed in every other round."""
    results = [[] for _ in measures]
    for round in range(ROUNDS):
        for measure, out in list(zip(measures, results))[::-1 if round % 2 else 1]: out.append(measure())
    return results


def median_ratio(ours, theirs):
    return statistics.median(x / y for x, y in zip(ours, theirs))


def rate(action, seconds=SECONDS):
    start, count = time.monotonic(), 0
    while (took := time.monotonic() - start) < seconds:
        action()
        count += 1
    return count / took


def stat_of(mount, name):
    with open(f"{mount}/.ctrl/mount/stats") as stats:
        return int(dict(map(str.split, stats))[name])
