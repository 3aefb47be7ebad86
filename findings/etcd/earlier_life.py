"""Run three members, kill them all, and make one of them a cluster of its own: earlier_life.py ETCD NAME DATA PORT…"""

import json
import subprocess
import sys
import tempfile
import time
import urllib.request

PUT = {"key": "YQ==", "value": "MQ=="}


def main(etcd: str, name: str, data: str, *ports: str) -> None:
    """Leave in `data` what is left of the three."""
    with tempfile.TemporaryDirectory() as lost:
        live(etcd, [name, "lost1", "lost2"], [data, f"{lost}/1", f"{lost}/2"], ports)


def live(etcd: str, names: list[str], folders: list[str], ports: tuple[str, ...]) -> None:
    """Run the three, kill them, and start the first one alone for a moment."""
    peers, clients = [f"http://{port}" for port in ports[:3]], [f"http://{port}" for port in ports[3:]]

    def start(number: int, *more: str) -> "subprocess.Popen[bytes]":
        urls = ["--listen-peer-urls", peers[number], "--initial-advertise-peer-urls", peers[number]]
        urls += ["--listen-client-urls", clients[number], "--advertise-client-urls", clients[number]]
        cluster = ",".join(f"{other}={peer}" for other, peer in zip(names, peers, strict=True))
        known = ["--data-dir", folders[number], "--initial-cluster", cluster]
        argv = [etcd, "--name", names[number], *known, *urls, *more]
        return subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    three = [start(number) for number in range(3)]
    for client in clients:
        put(client)
    time.sleep(0.3)  # its database has the last write now, the log not yet that it is committed
    for member in three:
        member.kill()
        member.wait()
    alone = start(0, "--force-new-cluster")
    put(clients[0])
    alone.terminate()
    alone.wait()


def put(client: str) -> None:
    """Write, as soon as it can be done."""
    deadline = time.monotonic() + 30
    while True:
        try:
            urllib.request.urlopen(f"{client}/v3/kv/put", json.dumps(PUT).encode(), timeout=5).close()
            return
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


if __name__ == "__main__":
    main(*sys.argv[1:])
