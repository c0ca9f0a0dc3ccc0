"""nfs_lock.py OVER_NFS DIRECT: a client's lock excludes a program that uses the file directly, until its release."""
import fcntl
import sys

over_nfs, direct = (open(path, "r+") for path in sys.argv[1:])
fcntl.lockf(over_nfs, fcntl.LOCK_EX)
try:
    fcntl.lockf(direct, fcntl.LOCK_EX | fcntl.LOCK_NB)
    sys.exit("both have the lock")
except BlockingIOError:
    over_nfs.close()
fcntl.lockf(direct, fcntl.LOCK_EX | fcntl.LOCK_NB)
