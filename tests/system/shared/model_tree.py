"""The file system as rgkvfs(8) describes it, in memory. model.py compares the mounts with it.

Both mounts show one tree, and each operation takes effect at one moment. A file has at most one handle. The handle's writes are
buffered until a short write, a read, a rename, a link, fsync or close; until then only the size that its own mount shows includes them.
A handle reads one version. Where the manual leaves room, the model keeps every version that the handle may be reading."""
import os, stat, time

COMPONENT_MAX, VALUE_MAX = 255, 16 << 40
NOREPLACE, EXCHANGE = 1, 2
APPEND, IN_PLACE, REPLACE, EMPTY = "append", "in place", "replace", "empty" # Kinds of changes.

class Fails(Exception):
    def __init__(self, name): self.name = name

class Node:
    """A file ("f"), directory ("d") or symbolic link ("l")."""
    def __init__(self, kind, mode, uid=0, gid=0):
        self.kind, self.mode, self.uid, self.gid = kind, mode, uid, gid
        self.data, self.children, self.target, self.xattrs, self.mtime = b"", {}, "", {}, None
        self.version = self.base = 0             # base: the last replacement
        self.names = 1
        self.handles = set()
        self.number = None                       # The inode number that a mount showed first.

    def changed(self, mount, kind):
        self.version += 1
        if kind in (REPLACE, EMPTY): self.base = self.version
        self.mtime = None
        for h in self.handles:
            if h.reads(): h.values.append((self.data, mount, kind))

    def readers(self, mount): return [h for h in self.handles if h.mount == mount and h.reads()]

    def opened(self, mount):
        """The program has opened the file to read it, so its other descriptors move to the newest version."""
        for h in self.readers(mount): h.reading = {len(h.values) - 1}

class Handle:
    """An open file: what is staged on it, and the version that it reads."""
    def __init__(self, node, mount, flags):
        self.node, self.mount, self.flags = node, mount, flags
        self.whole, self.ranges = False, []
        self.values = [(node.data, None, None)]  # The contents at the open and after each change: (data, mount, kind).
        self.reading = {0}                       # Indexes of the values that the last read may have shown.
        self.next = None                         # The offset where the last read ended.
        self.wants_newest = False                # True after a read that found the end, and after the handle's own change.
        self.truncates()
        self.touched()
        self.opened, self.opened_at = time.monotonic(), self.wrote_at

    def truncates(self): self.old_version, self.old_size = self.node.version, len(self.node.data) # only that goes
    def touched(self): self.wrote_at = Model.operations

    def staged(self): return self.whole or bool(self.ranges)
    def writes(self): return self.flags & os.O_ACCMODE != os.O_RDONLY
    def reads(self): return self.flags & os.O_ACCMODE != os.O_WRONLY

    def same_version(self, index):
        """The values that a reader of one value may show. It must see growth and changes in place, unless the file was
        replaced since. Any value continues an empty one."""
        for later in range(index + 1, len(self.values)):
            if self.values[later][2] in (REPLACE, EMPTY) and self.values[later - 1][0]:
                if not self.values[later][0].startswith(self.values[later - 1][0]): return range(index, later)
        is_replaced = any(kind in (REPLACE, EMPTY) for _, _, kind in self.values[index + 1:])
        return range(index if is_replaced else len(self.values) - 1, len(self.values))

    def readable(self, at):
        """The indexes of the values that a read at this offset may show."""
        newest = len(self.values) - 1
        replaced_here = [i for i in range(min(self.reading) + 1, newest + 1) if self.values[i][1:] == (self.mount, REPLACE)]
        if self.next is None and not self.wants_newest: return set(range(self.same_version(0)[0], newest + 1))
        if at == 0 or at != self.next and self.writes() or self.wants_newest: return {newest}
        if self.writes() and replaced_here: return set(range(replaced_here[-1], newest + 1))
        return {i for index in self.reading for i in self.same_version(index)}

    def is_at_end(self):
        return self.next is None or self.wants_newest or any(self.next >= len(self.values[i][0]) for i in self.reading)

    def has_read(self, at, data, indexes):
        self.reading, self.next, self.wants_newest = indexes, at + len(data), not data

    def shown(self):
        """What the value is once it is committed. A file that was only emptied keeps what others appended since."""
        appended = self.node.data[self.old_size:] if not self.ranges and self.node.base <= self.old_version else b""
        value = bytearray(appended if self.whole else self.node.data)
        for at, data in self.ranges:
            value.extend(bytes(max(0, at - len(value))))
            value[at:at + len(data)] = data
        return bytes(value)

    def commit(self):
        if not self.staged(): return
        if self.whole and not self.ranges and self.node.base > self.old_version: # a newer value came after the truncation
            self.whole = False
            return
        self.node.data = self.shown()
        self.node.changed(self.mount, REPLACE if self.whole else IN_PLACE)
        self.whole, self.ranges = False, []
        self.sees_own_change()

    def sees_own_change(self):
        self.reading, self.wants_newest = {len(self.values) - 1}, True

class Model:
    operations = 0

    def __init__(self, shard_of):
        """shard_of maps a top-level name to its shard. It is None if the model's root is a directory below the cluster's root."""
        self.root, self.shard_of = Node("d", 0o755), shard_of

    def home(self, path):
        """The shard that holds the path. A top-level directory that is renamed stays in its shard."""
        if not self.shard_of: return 0
        top = path.split("/")[0]
        return self.root.children[top].home if top in self.root.children else self.shard_of(top)

    def path_of(self, wanted, node=None, path=""):
        """One path of a node, or None if it was removed."""
        for name, child in (node or self.root).children.items():
            if child is wanted: return path + name
            found = child.children and self.path_of(wanted, child, f"{path}{name}/")
            if found: return found
        return None

    # ---- names ----

    def walk(self, path, leaf=True):
        """The directory that holds the last component, and its name."""
        parts, node = path.split("/"), self.root
        for part in parts[:-1]: node = self.step(node, part)
        if node.kind != "d": raise Fails("ENOENT" if node.kind == "l" else "ENOTDIR")
        if leaf and len(parts[-1]) > COMPONENT_MAX: raise Fails("ENAMETOOLONG")
        return node, parts[-1]

    def step(self, node, part):
        if node.kind == "l": raise Fails("ENOENT")        # all links dangle
        if node.kind != "d": raise Fails("ENOTDIR")
        if len(part) > COMPONENT_MAX: raise Fails("ENAMETOOLONG")
        if part not in node.children: raise Fails("ENOENT")
        return node.children[part]

    def find(self, path, follow=True):
        if not path: return self.root
        parent, name = self.walk(path)
        node = self.step(parent, name)
        if follow and node.kind == "l": raise Fails("ENOENT")
        return node

    def maybe(self, path):
        try: return self.find(path, follow=False)
        except Fails: return None

    def add(self, path, node):
        parent, name = self.walk(path)
        if name in parent.children: raise Fails("EEXIST")
        node.home = self.home(path)
        parent.children[name] = node
        parent.mtime = None
        if parent.mode & stat.S_ISGID:
            node.gid = parent.gid
            if node.kind == "d": node.mode |= stat.S_ISGID
        return node

    def file(self, path):
        node = self.find(path)
        if node.kind == "d": raise Fails("EISDIR")
        return node

    # ---- operations on names ----

    def mkdir(self, mount, path, mode): self.add(path, Node("d", mode))
    def symlink(self, mount, path, target): self.add(path, Node("l", 0o777)).target = target
    def mkfifo(self, mount, path): # made, seen and removed: to open it would wait
        self.add(path, Node("l", 0o640))
        self.unlink(mount, path)
        return True, 0o640
    def link(self, mount, path, path2):
        node = self.find(path, follow=False)
        parent, name = self.walk(path2)
        if name in parent.children: raise Fails("EEXIST")
        if node.kind == "d": raise Fails("EPERM")
        self.send_writes(mount, node)
        if self.shard_of and (parent is self.root or path.split("/")[0] != path2.split("/")[0]): raise Fails("EXDEV")
        parent.children[name] = node
        parent.mtime = None
        node.names += 1
    def readlink(self, mount, path):
        node = self.find(path, follow=False)
        if node.kind != "l": raise Fails("EINVAL")
        return node.target

    def unlink(self, mount, path):
        node = self.find(path, follow=False)
        if node.kind == "d": raise Fails("EISDIR")
        parent, name = self.walk(path)
        del parent.children[name]
        parent.mtime = None
        node.names -= 1

    def rmdir(self, mount, path):
        node = self.find(path, follow=False)
        if node.kind != "d": raise Fails("ENOTDIR")
        if node.children: raise Fails("ENOTEMPTY")
        parent, name = self.walk(path)
        del parent.children[name]
        parent.mtime = None

    def rename(self, mount, path, path2, flags):
        parent, name = self.walk(path, leaf=False)
        parent2, name2 = self.walk(path2, leaf=False)
        node = self.step(parent, name)
        self.walk(path2)
        other = parent2.children.get(name2)
        if other and flags & NOREPLACE: raise Fails("EEXIST")
        if not other and flags & EXCHANGE: raise Fails("ENOENT")
        if path2.startswith(path + "/"): raise Fails("EINVAL" if node.kind == "d" else "ENOTDIR")
        if path.startswith(path2 + "/"): raise Fails("EINVAL" if flags & EXCHANGE else "ENOTEMPTY")
        if node is other: return
        if other and not flags & EXCHANGE and (node.kind == "d") != (other.kind == "d"):
            raise Fails("ENOTDIR" if node.kind == "d" else "EISDIR")
        home = self.home(path2)
        crosses = self.home(path) != home
        if crosses and flags & EXCHANGE: raise Fails("EINVAL")
        self.send_writes(mount, node)
        if flags & EXCHANGE: self.send_writes(mount, other)
        if crosses:
            if "/" in path2 if node.kind == "d" else node.names > 1: raise Fails("EXDEV")
            if node.kind == "d" and other and home != self.shard_of(path2): raise Fails("ENOTEMPTY")
        if not flags & EXCHANGE and other and other.children: raise Fails("ENOTEMPTY")
        if flags & EXCHANGE: parent.children[name], parent2.children[name2] = other, node
        else:
            del parent.children[name]
            parent2.children[name2] = node
            if other: other.names -= 1
        parent.mtime = parent2.mtime = None
        if crosses and node.kind != "d": node.home = home

    def listdir(self, mount, path):
        node = self.find(path)
        if node.kind != "d": raise Fails("ENOTDIR")
        return sorted((name, n.kind, n) for name, n in node.children.items())

    # ---- attributes ----

    def stat(self, mount, path):
        node = self.find(path, follow=False)
        size = {"f": len(node.data), "d": 0, "l": len(node.target)}[node.kind]
        mtime = node.mtime
        for h in node.handles:
            if h.mount == mount and h.staged(): size, mtime = len(h.shown()), None
        return node.kind, node.mode, node.uid, node.gid, size, mtime, node.names, node

    def chmod(self, mount, path, mode):
        self.find(path).mode = mode

    def chown(self, mount, path, uid, gid):
        node = self.find(path, follow=False)
        if uid >= 0: node.uid = uid
        if gid >= 0: node.gid = gid
        if node.kind == "f":                     # the kernel takes them away
            node.mode &= ~stat.S_ISUID
            if node.mode & stat.S_IXGRP: node.mode &= ~stat.S_ISGID

    def utime(self, mount, path, ns):
        node = self.find(path)
        for h in node.handles:
            if h.mount == mount: h.commit()
        node.mtime = ns

    def setxattr(self, mount, path, name, value, flags):
        node = self.find(path)
        if len(value) > 65536: raise Fails("E2BIG")
        if node is self.root or not name.startswith(("user.", "security.")): raise Fails("ENOTSUP")
        if name.startswith("user.rgkv."): raise Fails("EPERM")
        if name in node.xattrs and flags & os.XATTR_CREATE: raise Fails("EEXIST")
        if name not in node.xattrs and flags & os.XATTR_REPLACE: raise Fails("ENODATA")
        node.xattrs[name] = value
    def getxattr(self, mount, path, name):
        node = self.find(path)
        if name not in node.xattrs: raise Fails("ENODATA")
        return node.xattrs[name]
    def listxattr(self, mount, path):
        node = self.find(path)
        return sorted(node.xattrs)
    def removexattr(self, mount, path, name):
        node = self.find(path)
        if name.startswith("user.rgkv."): raise Fails("EPERM")
        if name not in node.xattrs: raise Fails("ENODATA")
        del node.xattrs[name]

    # ---- whole files ----
        node.opened(mount)

    def get(self, mount, path):
        node = self.file(path)
        self.publish(mount, node)
        return node.data

    def publish(self, mount, node):
        """What this process has done to the file there comes before what comes now."""
        for h in node.handles:
            if h.mount == mount and h.writes(): h.commit()

    def send_writes(self, mount, node):
        """Before a rename or a link. A file that is only emptied stays buffered."""
        for h in node.handles:
            if h.mount == mount and h.ranges: h.commit()

    def put(self, mount, path, data, mode, excl):
        parent, name = self.walk(path)
        node = parent.children.get(name)
        if node and excl: raise Fails("EEXIST")
        if node is None: node = self.add(path, Node("f", mode))
        elif node.kind == "l": raise Fails("ENOENT")
        elif node.kind == "d": raise Fails("EISDIR")
        self.publish(mount, node)
        node.data = data
        node.changed(mount, REPLACE)

    def copy(self, mount, path, path2, mode): self.put(mount, path2, self.get(mount, path), mode, False)

    def append(self, mount, path, data):
        parent, name = self.walk(path)
        node = parent.children.get(name) or self.add(path, Node("f", 0o644))
        if node.kind == "l": raise Fails("ENOENT")
        if node.kind == "d": raise Fails("EISDIR")
        self.publish(mount, node)
        if not data: return                      # nothing is written
        node.data += data
        node.changed(mount, APPEND)

    def patch(self, mount, path, at, data):
        node = self.file(path)
        self.publish(mount, node)
        if at + len(data) > VALUE_MAX: raise Fails("EFBIG")
        node.data = node.data[:at].ljust(at, b"\0") + data + node.data[at + len(data):]
        node.changed(mount, IN_PLACE)

    def truncate(self, mount, path, size):
        node = self.file(path)
        if size > VALUE_MAX: raise Fails("EFBIG")
        self.publish(mount, node)
        node.data = node.data[:size].ljust(size, b"\0")
        node.changed(mount, IN_PLACE if size else EMPTY)

    # ---- open files ----

    def open(self, mount, path, flags):
        node = self.file(path)
        h = Handle(node, mount, flags)
        if h.reads() and not flags & os.O_TRUNC: node.opened(mount)
        node.handles.add(h)
        if h.writes() and flags & os.O_TRUNC: h.whole = True
        return h

    def close(self, h):
        h.commit()
        h.node.handles.discard(h)

    def write(self, h, data, at):
        if h.flags & os.O_APPEND and h.whole:  # one value with the truncation before it
            h.ranges.append((0, data))
            h.commit()
        elif h.flags & os.O_APPEND:
            h.commit()
            h.node.data += data
            h.node.changed(h.mount, APPEND)
            h.sees_own_change()
        else:
            h.ranges.append((at, data))
            if len(data) < 4096 and (at + len(data)) % 4096: h.commit()
        h.touched()
        return len(data)

    def read(self, h, at, n):
        """Maps each allowed result to the indexes of the values that give it."""
        h.commit()
        results = {}
        for index in sorted(h.readable(at)): results.setdefault(h.values[index][0][at:at + n], set()).add(index)
        return results

    def sizes(self, h):
        """The sizes that fstat may show: a reader is shown the version that it reads, until it has read all of it."""
        if h.staged() or not h.reads(): return {len(h.shown())}
        indexes = {i for index in h.reading for i in h.same_version(index)}
        if any(other.writes() or other.is_at_end() for other in h.node.handles if other.mount == h.mount):
            indexes.add(len(h.values) - 1)
            for other in h.node.readers(h.mount): other.reading.add(len(other.values) - 1)
        return {len(h.values[index][0]) for index in indexes}

    def ftruncate(self, h, size):
        if size > VALUE_MAX: raise Fails("EFBIG")
        if size == 0:
            if not h.whole:                      # what was written in place is sent first
                h.commit()
                h.truncates()
            h.whole, h.ranges = True, []
        else:
            data = b"" if h.whole and not h.ranges else h.shown()
            h.truncates()
            h.whole, h.ranges = True, [(0, data[:size].ljust(size, b"\0"))]
            h.commit()
        h.touched()
