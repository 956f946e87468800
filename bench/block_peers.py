"""What bench/block.py measures: each serves one disk, or is one, and gives for a run {"iops", "p50_us", "server_cpu_us", "client_cpu_us"}."""

import os
import pathlib
import subprocess
import sys

import lib
import storage
from storage import MIB

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests/lib"))
from cairntest import node as nodes  # noqa: E402

BARE_HOST_BYTES = 8192


def with_server_cpu(pid, measure):
    before = lib.cpu_seconds(pid)
    done, count = measure()
    done["server_cpu_us"] = (lib.cpu_seconds(pid) - before) * 1e6 / count
    return done


def by_iscsi(ctx, pid, unit, span, op, size, depth, seconds, libiscsi):
    """`unit` is (port, target, LUN). By libiscsi where that is asked for, or the data are too much for iscsi_bare_host."""
    url = "iscsi://127.0.0.1:{}/{}/{}".format(*unit)
    host = [ctx.program("iscsi_load"), url] if libiscsi or size > BARE_HOST_BYTES else [ctx.program("iscsi_bare_host"), *unit]

    def measure():
        done = ctx.json(*host, op, size, depth, seconds, span, timeout=120)
        return {"iops": done["kops"] * 1e3, "p50_us": done["p50_us"], "client_cpu_us": done["cpu_us_per_call"]}, done["calls"]
    return with_server_cpu(pid, measure)


class Cairn:
    """A whole node, in its default mode, with a volume that has been written to."""
    IQN = "iqn.2026-12.io.cairn:default"

    def __init__(self, ctx, device, span_mib):
        self.ctx, self.span = ctx, span_mib * MIB
        os.environ["CAIRN_BIN"] = str(ctx.build)
        os.environ["CAIRN_TEST_TMP"] = str(ctx.scratch)
        self.node = nodes.Node(settings={"device.path": device}).start()
        image = ctx.scratch / "image"
        storage.write_out(image, span_mib)
        done = self.node.cli("volume", "import", "bench", str(image), "--format", "raw", timeout=300)
        image.unlink()
        if done.returncode:
            raise SystemExit(f"bench: cairn volume import: {done.stderr}")

    def nvme(self, op, size, depth, seconds, span=None):
        def measure():
            run = self.ctx.json(self.ctx.program("cairn-bench"), "nvme", self.node.endpoint("nvmf"), "--op", op, "--size", size, "--depth",
                                depth, "--seconds", seconds, "--overwrite", "--json", *(["--span", span] if span else []), timeout=120)["runs"][0]
            return {"iops": run["per_second"], "p50_us": run["p50_us"], "client_cpu_us": run["cpu_us"]}, run["operations"]
        return with_server_cpu(self.node.process.pid, measure)

    def iscsi(self, op, size, depth, seconds, libiscsi=False, at=None):
        node = at or self.node
        unit = (node.endpoint("iscsi").rpartition(":")[2], self.IQN, 0)
        return by_iscsi(self.ctx, node.process.pid, unit, self.span, op, size, depth, seconds, libiscsi)

    def set_cache(self, size):
        if self.node.settings.get("engine.cache", "auto") != size:
            self.node.settings["engine.cache"] = size
            self.node.restart()

    def add_gateway(self):
        """One in a process of its own; the caller closes it first."""
        return nodes.Node(settings={"gateway.node": self.node.endpoint("srpc"), "reactors": 1, "memory.arena": "64MiB"}).start()

    def close(self):
        self.node.close()


class Tgt:
    """Debian's iSCSI target. LUN 1 without the page cache, as fast as it can; LUN 2 with writes that are durable when they are answered, as Cairn's
    are: O_SYNC alone, since tgt takes one flag."""
    IQN = "iqn.2026-12.io.cairn:peer"

    def __init__(self, ctx, device, span_mib):
        self.ctx, self.span = ctx, span_mib * MIB
        self.port, self.control = lib.free_port(), str(os.getpid() % 30000 + 1)  # no port, whatever its manual calls it
        self.process = subprocess.Popen(["tgtd", "-f", "-C", self.control, "--iscsi", f"portal=127.0.0.1:{self.port}"], stdout=subprocess.DEVNULL,
                                        stderr=subprocess.DEVNULL)
        try:
            lib.wait_port(self.port)
            self.admin("target", "new", "-T", self.IQN)
            self.admin("logicalunit", "new", "--lun", "1", "-b", device, "--bstype", "aio")
            self.admin("logicalunit", "new", "--lun", "2", "-b", device, "--bstype", "rdwr", "--bsoflags", "sync")
            self.admin("target", "bind", "-I", "ALL")
        except BaseException:
            self.close()
            raise

    def admin(self, mode, op, *arguments):
        subprocess.run(["tgtadm", "-C", self.control, "--lld", "iscsi", "--mode", mode, "--op", op, "--tid", "1", *map(str, arguments)], check=True)

    def run(self, op, size, depth, seconds, libiscsi=False, lun=1):
        return by_iscsi(self.ctx, self.process.pid, (self.port, self.IQN, lun), self.span, op, size, depth, seconds, libiscsi)

    def run_durable(self, op, size, depth, seconds, libiscsi=False):
        return self.run(op, size, depth, seconds, libiscsi, lun=2)

    def close(self):
        self.process.kill()  # it ignores SIGTERM
        self.process.wait()


class Nbd:
    """qemu-storage-daemon, which fio reaches by libnbd."""

    def __init__(self, ctx, device, span_mib, fio):
        self.fio, self.span_mib = fio, span_mib
        port = lib.free_port()
        driver = "host_device" if device.is_block_device() else "file"
        self.process = subprocess.Popen(
            ["qemu-storage-daemon", "--blockdev", f"driver={driver},node-name=disk,filename={device},cache.direct=on,aio=io_uring", "--nbd-server",
             f"addr.type=inet,addr.host=127.0.0.1,addr.port={port}", "--export", "type=nbd,id=disk,node-name=disk,name=disk,writable=on"])
        lib.wait_port(port)
        self.target = ["--ioengine=nbd", f"--uri=nbd://127.0.0.1:{port}/disk", f"--size={span_mib}m"]

    def run(self, op, size, depth, seconds):
        def measure():
            done = self.fio.run(op, size, depth, seconds, self.target)
            return ({"iops": done["iops"], "p50_us": done["p50_us"], "client_cpu_us": done["cpu_us_per_op"]}, max(done["iops"] * seconds, 1))
        return with_server_cpu(self.process.pid, measure)

    def close(self):
        self.process.terminate()
        self.process.wait(30)


class Bare:
    """The same bytes there and back without a protocol (ping_pong_main.cc). It gives only "iops" and "p50_us"."""

    def __init__(self, ctx, device=None):
        self.ctx, self.device = ctx, device

    def ping_pong(self, op, size, depth, seconds, *disk, span=None):
        """With a `span`, answers come from all over so many bytes."""
        sizes = (72, size + 24) if op == "read" else (72 + size, 24)
        done = self.ctx.json(self.ctx.program("ping_pong"), *sizes, seconds, depth, *([span] if span else disk))
        return {"iops": done["per_second"], "p50_us": done["p50_us"]}

    def target(self, *case):
        """With one request of 4 KiB to the device in between, waited for in whichever way is quickest."""
        return min((self.ping_pong(*case, self.device, wait) for wait in ("poll", "sleep", "block")), key=lambda done: done["p50_us"])


class Local:
    def __init__(self, device, span_mib, fio):
        self.device, self.span_mib, self.fio = device, span_mib, fio

    def run(self, op, size, depth, seconds):
        done = self.fio.on_device(self.device, self.span_mib, op, size, depth, seconds)
        if depth == 1:
            # It may be the wake-up that takes most of the time, which a target saves. The processor's time stays that of sleeping.
            polled = self.fio.on_device(self.device, self.span_mib, op, size, depth, seconds, polls=True)
            done |= {"iops": max(done["iops"], polled["iops"]), "p50_us": min(done["p50_us"], polled["p50_us"])}
        return {"iops": done["iops"], "p50_us": done["p50_us"], "client_cpu_us": done["cpu_us_per_op"], "server_cpu_us": 0}

    def close(self):
        pass
