"""SMB on three replicas: a share of Cairn, beside the same Samba on CephFS through ceph-fuse. The client is smbclient.

Both acknowledge a write from memory. Cairn has stored a file when it is closed, and CephFS some seconds later."""

import contextlib
import os
import pathlib
import time

import lib
import storage
from file_mounts import CephFs
from file_sides import Cairn, Figures
from file_smb import Samba, SmbServer, cairn_share
from replication import Case, case
from replication_sides import fast_devices
from storage import KIB

DEVICE_MIB, OSD_MIB, LARGE_MIB = 1024, 1536, 64
DIRECTORIES, FILES_OF_DIRECTORY, FILE_BYTES = 5, 200, 3 * KIB


def one_turn(server: SmbServer, tree: pathlib.Path, large: pathlib.Path) -> Figures:
    files = sum(1 for _ in tree.glob("*/*"))

    def per_second(commands: str) -> float:
        began = time.monotonic()
        server.run(f"prompt; recurse; {commands}")
        return files / (time.monotonic() - began)
    return {"write small files": per_second(f'lcd "{tree.parent}"; mput {tree.name}'),
            "list small files": per_second(f"cd {tree.name}; ls"),
            "remove small files": per_second(f"deltree {tree.name}"),
            **{title: figures["rate"] for title, figures in server.one_turn(large).items()}}


def run(ctx: lib.Context) -> list[Case]:
    tree, large = ctx.scratch / "small" / "tree", ctx.scratch / "large"
    for directory in range(1 if ctx.quick else DIRECTORIES):
        (tree / str(directory)).mkdir(parents=True)
        for number in range(FILES_OF_DIRECTORY):
            (tree / str(directory) / str(number)).write_bytes(os.urandom(FILE_BYTES))
    storage.write_out(large, 4 if ctx.quick else LARGE_MIB)
    with fast_devices(3, DEVICE_MIB) as devices, contextlib.ExitStack() as stack:
        if not devices or not os.path.exists("/dev/fuse") or not all(map(lib.have, ("smbd", "ctdbd"))):
            print("  it needs loop devices, FUSE, Samba and CTDB: run scripts/setup.sh --bench as root")
            return []
        servers, peer = {"ours": cairn_share(ctx, Cairn(ctx, devices, stack))}, ""
        if CephFs.installed() and not ctx.quick:
            ceph = CephFs(ctx, stack.enter_context(fast_devices(3, OSD_MIB)), stack)
            servers["theirs"] = samba = Samba(ctx, stack, stack.enter_context(ceph.mount()), ceph.pids())
            peer = f"{samba.name} on {ceph.name}"
        turns = [{side: one_turn(server, tree, large) for side, server in servers.items()} for _ in range(ctx.runs)]
    return [case(title, "MB/s" if title.startswith("SMB") else "files/s", "higher",
                 [turn["ours"][title] for turn in turns], [turn["theirs"][title] for turn in turns if peer], peer)
            for title in turns[0]["ours"]]
