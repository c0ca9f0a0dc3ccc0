"""The one key that compare.sh gives etcd. FILE holds its value.

etcd_key.py put|get FILE           prints the gRPC request that h2load repeats
etcd_key.py verify FILE ADDRESS    fails unless the key has that value
"""
import sys
from pathlib import Path

from etcd_client import Connection, field, grpc_message, put_request

KEY = b"bench"


def main(command: str, path: str, address: str = "") -> None:
    value, get_request = Path(path).read_bytes(), field(1, KEY)
    if command != "verify":
        sys.stdout.buffer.write(grpc_message(put_request(KEY, value) if command == "put" else get_request))
    elif field(5, value) not in Connection(address, "KV/Range").call(get_request):
        sys.exit("etcd: the key does not hold what was written")


main(*sys.argv[1:])
