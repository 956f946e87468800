"""The SMB servers that bench/file.py and bench/smb.py compare: a share of Cairn, and the same Samba on a directory."""

import contextlib
import os
import pathlib
import re
import subprocess
import tempfile
from collections.abc import Sequence

import lib
from file_sides import FILE_SYSTEM, Cairn, Figures, cpu_seconds_at_rest, listens, start_process
from storage import MIB

from cairntest import cluster as clusters  # file_sides has put it on the path
from cairntest import smb

SHARE, PASSWORD = "bench", "only for this benchmark"
TRANSFERS = 4
STATE_DIRECTORIES = ("lock directory", "state directory", "cache directory", "private dir")


def family(pid: int) -> list[int]:
    """A process and its descendants."""
    found = [pid]
    for task in pathlib.Path(f"/proc/{pid}/task").glob("*"):
        with contextlib.suppress(OSError):
            for child in (task / "children").read_text().split():
                found += family(int(child))
    return found


def cpu_seconds_with_children(pids: Sequence[int]) -> float:
    """Samba has a process for each connection, whose time goes to its parent when it ends."""
    ticks = 0
    for pid in (member for root in pids for member in family(root)):
        with contextlib.suppress(OSError):
            ticks += sum(map(int, pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


class SmbServer:
    def __init__(self, ctx: lib.Context, port: object, user: str, pids: Sequence[int],
                 inside: Sequence[str] = ()) -> None:
        self.pids = pids
        self.command = [*inside, "smbclient", "--configfile=/dev/null", "-p", str(port), "-U", user,
                        *(f"--option={name}={ctx.scratch}" for name in STATE_DIRECTORIES), f"//127.0.0.1/{SHARE}"]

    def run(self, commands: str) -> str:
        done = subprocess.run([*self.command, "-c", commands], capture_output=True, text=True,
                              env=os.environ | {"PASSWD": PASSWORD, "LC_ALL": "C"}, timeout=600, check=False)
        said = done.stdout + done.stderr
        if done.returncode or "NT_STATUS" in said:
            raise SystemExit(f"bench: smbclient failed to {commands}:\n{said[-2000:]}")
        return said

    def transfer(self, command: str, size: int) -> Figures:
        before = cpu_seconds_with_children(self.pids)
        said = self.run(";".join([command] * TRANSFERS))
        averages = re.findall(r"average ([\d.]+) ", said)  # in KiB/s, without the login
        cpu_seconds_at_rest(self.pids)
        spent = max(cpu_seconds_with_children(self.pids) - before, 0.01)
        return {"rate": float(averages[-1]) * 1024 / 1e6, "per_cpu_second": TRANSFERS * size / 1e6 / spent}

    def one_turn(self, source: pathlib.Path) -> dict[str, Figures]:
        size = source.stat().st_size
        return {f"SMB write {size // MIB} MiB": self.transfer(f'put "{source}" large', size),
                f"SMB read {size // MIB} MiB": self.transfer("get large /dev/null", size)}


def cairn_share(ctx: lib.Context, cairn: Cairn) -> SmbServer:
    node, user = cairn.node, "bench"
    node.answer("user", "create", user)
    subprocess.run([ctx.program("cairn"), "--data", node.data, "user", "password", user], input=PASSWORD + "\n",
                   text=True, stdout=subprocess.DEVNULL, check=True)
    node.answer("share", "create", SHARE, "--fs", FILE_SYSTEM, "--user", user)
    clusters.eventually(lambda: smb.state(node) == "serving", "Samba serves")
    return SmbServer(ctx, node.endpoint("smb").rpartition(":")[2], user, cairn.pids())


class Samba(SmbServer):
    """With its defaults. `pids` are those of the file system, and `inside` enters its namespaces."""

    CONFIG = """
        [global]
        {directories}
        log file = {folder}/log
        disable netbios = yes
        smb ports = {port}
        interfaces = 127.0.0.1
        bind interfaces only = yes
        load printers = no
        [{share}]
        path = {path}
        read only = no
    """

    def __init__(self, ctx: lib.Context, stack: contextlib.ExitStack, path: pathlib.Path, pids: Sequence[int],
                 inside: Sequence[str] = ()) -> None:
        # Not in the scratch folder, since the path of a socket must be short.
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp")))
        folder.chmod(0o755)
        config, port = folder / "smb.conf", clusters.free_ports()
        directories = "\n".join(f"{name} = {folder}" for name in (*STATE_DIRECTORIES, "pid directory", "ncalrpc dir"))
        config.write_text(self.CONFIG.format(directories=directories, folder=folder, port=port, share=SHARE, path=path))
        subprocess.run([*inside, "smbpasswd", "-c", str(config), "-s", "-a", "root"], input=f"{PASSWORD}\n" * 2,
                       text=True, stdout=subprocess.DEVNULL, check=True)
        pid = start_process(stack, [*inside, "smbd", "--foreground", "--no-process-group", "--debug-stdout",
                                    "--configfile", config], folder / "smbd.log", lambda pid: listens(pid, port))
        version = subprocess.run(["smbd", "--version"], capture_output=True, text=True, check=True).stdout
        self.name = "Samba " + version.split()[1].partition("-")[0]
        super().__init__(ctx, port, "root", [pid, *pids], inside)
