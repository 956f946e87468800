"""What the kernel's initiators are asked in a guest, whatever the protocol: checks on a disk that is a volume of a node on the
host (volume_node.py)."""

import argparse
import contextlib
import json
import os
import pathlib
import re
import subprocess
import threading
import time

# A guest is thirty times slower than its host.
LONG = 300
MOUNT = pathlib.Path("/mnt")
TREE = "/usr/include/nlohmann"  # some folders of small and large files, which are there wherever Cairn was built


def arguments(description):
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("address")
    parser.add_argument("port")
    parser.add_argument("other_port", help="another way to the same")
    parser.add_argument("checks", nargs="*")
    return parser.parse_args()


def sh(command, check=True):
    done = subprocess.run(command, shell=True, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=LONG, check=False)
    if check and done.returncode != 0:
        raise AssertionError(f"{command}\nended with {done.returncode}: {done.stdout}\n{sh('dmesg | tail -20')}")
    return done.stdout


def cairn(command):
    return sh(f"{os.environ['CAIRN_BIN']}/cairn {command}")


def announced(kind):
    """The default target's "nqn" or "iqn" in discovery. Hosts may also connect by its short name."""
    return json.loads(cairn("--json target show default"))[kind]


def ask_host(request):
    """kill: the node, which starts again. cut: the second path."""
    print(f"@host {request}", flush=True)


def until(condition, what, seconds=LONG):
    end = time.monotonic() + seconds
    while not (found := condition()):
        assert time.monotonic() < end, f"{what}: not within {seconds} s\n{sh('dmesg | tail -30')}"
        time.sleep(0.1)
    return found


def size_of(disk):
    return int(sh(f"blockdev --getsize64 {disk}"))


def fio(disk, options):
    return subprocess.Popen(f"fio --name=check --filename={disk} --direct=1 --ioengine=libaio --verify=crc32c --verify_fatal=1 "
                            f"--iodepth=16 {options}", shell=True, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def writes():
    """That have ended, on all paths of all disks that initiators have brought."""
    return sum(int(stat.read_text().split()[4]) for kind in ("nvme*", "sd*") for stat in pathlib.Path("/sys/block").glob(f"{kind}/stat"))


def writing(disk, options):
    """A load of random writes, once it is under way."""
    before = writes()
    load = fio(disk, f"--rw=randwrite --bs=16k {options}")
    until(lambda: writes() > before + 32, "the first writes")
    return load


def losses():
    """How often the kernel has lost a connection."""
    return len(re.findall(r"nvme\d+: Reconnecting in|connection\d+:\d+: detected conn error", sh("dmesg")))


def survives(load, fault):
    """The fault comes while the load runs; nothing fails and nothing is lost."""
    before = losses()
    fault()
    until(lambda: losses() > before, "the loss of a connection")
    assert load.poll() is None, "the load was over before the fault"
    end_of(load)


def end_of(load):
    said, _ = load.communicate(timeout=LONG)
    assert load.returncode == 0 and "err= 0" in said, said + sh("dmesg | tail -30")


def verified_writes(disk, options=""):
    """Of random sizes, with discards and flushes between them; each block is read back and compared."""
    end_of(fio(disk, f"--rw=randtrimwrite --bsrange=4k-128k --size=12m --trim_verify_zero=1 --fsync=16 {options}"))
    # There each discard is written over.
    sh(f"dd if=/dev/urandom of={disk} bs=64k count=4 oflag=direct && blkdiscard -f -o 8192 -l 131072 {disk}")
    sh(f"dd if={disk} bs=8k skip=1 count=16 iflag=direct status=none | cmp -n 131072 - /dev/zero")


@contextlib.contextmanager
def mounted(disk, options="rw"):
    sh(f"mkdir -p {MOUNT} && mount -o {options} {disk} {MOUNT}")
    try:
        yield
    finally:
        sh(f"umount {MOUNT}")


def files_survive(disk, kind):
    sh(f"mkfs.{kind} {disk}")
    with mounted(disk):
        sh(f"cp -r {TREE} {MOUNT}/tree")
    with mounted(disk, "ro"):
        sh(f"diff -r {TREE} {MOUNT}/tree")


class Diary(threading.Thread):
    """A file that gets one durable line after the other."""

    def __init__(self, path):
        super().__init__()
        self.path, self.begun, self.durable, self.over = path, 0, 0, False

    def run(self):
        with open(self.path, "w", encoding="ascii") as file:
            while not self.over:
                self.begun += 1
                print(self.begun, file=file, flush=True)
                os.fsync(file.fileno())
                self.durable = self.begun

    def end(self):
        self.over = True
        self.join()


def snapshot_while_mounted(disk, volume, find_clone, options, cli=cairn):
    """The volume has the files of files_survive(). A clone of the snapshot has what was there at that moment: what was durable
    before, and nothing that came later."""
    with mounted(disk):
        diary = Diary(MOUNT / "diary")
        diary.start()
        until(lambda: diary.durable > 2, "the first lines")
        earliest = diary.durable
        cli(f"snapshot create {volume}@moment")
        latest = diary.begun
        until(lambda: diary.durable > latest + 2, "further lines")
        diary.end()
        sh(f"rm -r {MOUNT}/tree")
    cli(f"volume create clone --from {volume}@moment")
    with mounted(until(find_clone, "the clone's disk"), options):
        sh(f"diff -r {TREE} {MOUNT}/tree")
        lines = (MOUNT / "diary").read_text().splitlines()
        assert lines == [str(n + 1) for n in range(len(lines))], lines
        assert earliest <= len(lines) <= latest, (earliest, len(lines), latest)


def node_is_killed(disk):
    survives(writing(disk, "--size=24m --rate=3m"), lambda: ask_host("kill"))


def run(checks, wanted):
    """Each prints its name and its time; the first that fails ends it."""
    for check in checks:
        if wanted and check.__name__ not in wanted:
            continue
        began = time.monotonic()
        print(f"{check.__name__} ...", flush=True)
        check()
        print(f"{check.__name__}: {time.monotonic() - began:.0f} s", flush=True)
    for line in sh("dmesg").splitlines():
        assert "BUG" not in line, line
    print("all is well")
