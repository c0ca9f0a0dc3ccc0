"""growth_page.py URL WORK: the page of the cluster of growth-status.sh, while it lacks the room to heal."""
import os
import sys

from browser import Browser

url, work = sys.argv[1:]
WANTED = [
    ("#figures", r"Space used[1-9]\d?% of .*Healing would need[\d.]+ MiB more space"),
    ("#machines", r"m4.*1\d\d MiB\d+% · "),
    ("#volumes", r"films.*m4.* group \d+"),
]

with Browser(f"{work}/chromium") as tab:
    tab.call("Page.navigate", url=url)
    for selector, pattern in WANTED:
        tab.wait_until(f"/{pattern}/.test(document.querySelector('{selector}')?.textContent)")
    for width in 360, 1100:
        tab.resize(width, "light")
        assert tab.evaluate("document.documentElement.scrollWidth <= document.documentElement.clientWidth"), width
    if "SCREENSHOTS" in os.environ:
        tab.screenshot(f"{os.environ['SCREENSHOTS']}/growth.png")
