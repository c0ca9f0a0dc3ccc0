"""Checks that each relative link in the given Markdown files leads to a file, and to a heading if it names one."""
import os
import re
import sys


def prose(path):
    """Yields the number and the text of each line outside of fenced code."""
    fenced = False
    with open(path, encoding="utf-8") as file:
        for number, line in enumerate(file, 1):
            if line.lstrip().startswith("```"):
                fenced = not fenced
            elif not fenced:
                yield number, line


def anchors(path):
    """Returns the anchors that GitHub gives to the headings of a file."""
    found = set()
    for _, line in prose(path):
        if heading := re.match(r"#+ (.*)", line):
            anchor = base = re.sub(r"[^\w -]", "", heading[1].strip().lower()).replace(" ", "-")
            repeats = 0
            while anchor in found:
                repeats += 1
                anchor = f"{base}-{repeats}"
            found.add(anchor)
    return found


def targets(line):
    """Returns the relative targets of the links and images in a line."""
    line = re.sub(r"`[^`]*`", "", line)
    links = re.findall(r'(?:\]\(|\b(?:src|href)=")([^)" ]*)', line)
    return [link for link in links if not re.match(r"[a-z]+:", link)]


def fault(path, target):
    """Returns what is wrong with a link in the file at path, or None."""
    name, _, anchor = target.partition("#")
    file = os.path.join(os.path.dirname(path), name) if name else path
    if not os.path.exists(file):
        return "no such file"
    if anchor and not (file.endswith(".md") and anchor in anchors(file)):
        return "no such heading"
    return None


def main(paths):
    faults = [f"{path}:{number}: {target}: {why}"
              for path in paths for number, line in prose(path) for target in targets(line)
              if (why := fault(path, target))]
    sys.exit("\n".join(faults) or None)


main(sys.argv[1:])
