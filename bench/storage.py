"""What the storage benchmarks share: devices to measure on, and fio."""

import contextlib
import json
import os
import pathlib
import shutil
import subprocess
import tempfile

KIB, MIB = 1 << 10, 1 << 20


def size_name(size):
    return f"{size // MIB} MiB" if size >= MIB else f"{size // KIB} KiB"


def write_out(path, mib):
    """All of it written once, so that no side meets unwritten extents, and the first part blank again."""
    with open(path, "r+b" if os.path.exists(path) else "wb") as out:
        block = b"\xa5" * MIB
        for _ in range(mib):
            out.write(block)
        out.seek(0)
        out.write(bytes(MIB))
        out.flush()
        os.fsync(out.fileno())


@contextlib.contextmanager
def memory_device(mib):
    """A loop device over a file in memory, which stands for a fast disk. None without the right to make one."""
    with tempfile.TemporaryDirectory(prefix="cairn-bench-", dir="/dev/shm") as folder:
        file = pathlib.Path(folder) / "device"
        with open(file, "wb") as out:
            out.truncate(mib * MIB)
        made = subprocess.run(["losetup", "--find", "--show", str(file)], capture_output=True, text=True, check=False)
        if made.returncode:
            yield None
            return
        device = made.stdout.strip()
        try:
            yield pathlib.Path(device)
        finally:
            subprocess.run(["losetup", "--detach", device], check=True)


@contextlib.contextmanager
def memory_file(mib):
    """A file in memory, which a node uses as a disk without the kernel's block layer: what is left is the node itself. None without room."""
    if shutil.disk_usage("/dev/shm").free < 2 * mib * MIB:
        yield None
        return
    with tempfile.TemporaryDirectory(prefix="cairn-bench-", dir="/dev/shm") as folder:
        file = pathlib.Path(folder) / "device"
        write_out(file, mib)
        yield file


def run_measured(command):
    """Runs it: what it printed, its processor seconds and the bytes it had written to disks, its children's included."""
    with tempfile.TemporaryFile("w+") as out, tempfile.TemporaryFile("w+") as errors:
        process = subprocess.Popen([str(c) for c in command], stdout=out, stderr=errors)
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        out.seek(0)
        errors.seek(0)
        if process.returncode:
            raise SystemExit(f"bench: {command[0]} ended with {process.returncode}:\n{errors.read()[-2000:]}")
        return out.read(), usage.ru_utime + usage.ru_stime, usage.ru_oublock * 512


class Fio:
    """fio with io_uring and O_DIRECT, by default; each run gives what engine_bench prints."""

    def __init__(self):
        self.name = subprocess.run(["fio", "--version"], capture_output=True, text=True, check=True).stdout.strip().replace("-", " ", 1)
        # What a run costs that does nothing.
        nothing = ["fio", "--name=none", "--ioengine=null", "--size=4k", "--bs=4k"]
        self.start_cpu = min(run_measured(nothing)[1] for _ in range(3))

    def run(self, op, size, depth, seconds, options):
        command = ["fio", "--name=bench", f"--rw=rand{op}", f"--bs={size}", f"--iodepth={depth}", "--time_based",
                   f"--runtime={round(seconds * 1000)}ms", "--output-format=json", "--norandommap", "--randrepeat=0",
                   "--lat_percentiles=1", "--clat_percentiles=0", *options]
        text, cpu, written = run_measured(command)
        job = json.loads(text[text.index("{"):])["jobs"][0]
        done = job[op]
        # From the submission on, which takes a good part of a request of a fast device.
        percentiles = done["lat_ns"]["percentile"]
        if "sync" in job and job["sync"]["total_ios"]:
            # A write isn't durable before its flush has ended.
            flushed = job["sync"]["lat_ns"]["percentile"]
            percentiles = {part: percentiles[part] + flushed[part] for part in percentiles}
        count = max(done["total_ios"], 1)
        return {"iops": done["iops"], "p50_us": percentiles["50.000000"] / 1e3, "p99_us": percentiles["99.000000"] / 1e3,
                "p999_us": percentiles["99.900000"] / 1e3, "max_us": done["lat_ns"]["max"] / 1e3,
                "cpu_us_per_op": max(cpu - self.start_cpu, 0) / count * 1e6,
                "written_per_byte": written / (count * size)}

    def on_device(self, path, span_mib, op, size, depth, seconds, polls=False):
        """A durable write is the faster of two kinds: O_DSYNC, or a flush after each."""
        base = [f"--filename={path}", "--ioengine=io_uring", "--direct=1", f"--size={span_mib}m", "--fallocate=none"]
        kinds = [["--sync=dsync"], ["--fdatasync=1"]] if op == "write" else [[]]
        if polls:
            # Not with flushes: they wouldn't wait for their writes.
            kinds = [[*kinds[0], "--iodepth_batch_complete=0"]]
        return max((self.run(op, size, depth, seconds, base + kind) for kind in kinds), key=lambda done: done["iops"])
