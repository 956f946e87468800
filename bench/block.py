"""Volumes over NVMe/TCP and iSCSI on loopback, beside tgt (iSCSI), qemu-storage-daemon (NBD) and fio on a device of the same kind.

A whole node, on a file, on a loop device over memory ("fast"), and on a file in memory. All sides run in turn within each case. A write to
Cairn is durable when it is answered, and so is fio's; qemu-storage-daemon may answer before, which favours it, and tgt does both. "added" is what the median has more than fio's on
the device; it is held against as many bytes there and back between two threads that poll. The "bare target" is those two threads with one request to
the device in between: what it adds, any target does. On devices Cairn reads without its cache, as the others do.

Over iSCSI, 4 KiB go by a host that costs what the one for NVMe does (iscsi_bare_host_main.cc), and on devices once more by libiscsi."""

import contextlib
import functools

import block_peers
import lib
import storage
from storage import KIB, MIB

DEVICE_MIB, SPAN_MIB = 2048, 256
CACHED_SPAN = 16 * MIB
CASES = (("read", 4 * KIB, 1), ("read", 4 * KIB, 32), ("read", 128 * KIB, 8), ("write", 4 * KIB, 1), ("write", 4 * KIB, 32), ("write", 128 * KIB, 8))
RUNS, SECONDS = 5, 0.5
# What is added is the small difference of two times that drift, so at depth 1 each turn is cut into so many.
SHORT_TURNS = 4
METRICS = (("", "op/s", "higher", "iops"), (", p50", "us", "lower", "p50_us"), (", CPU of the server", "us/op", "lower", "server_cpu_us"),
           (", CPU of the client", "us/op", "lower", "client_cpu_us"))


def samples(sides, case, runs, seconds):
    """{side: [what each run gave]}, without the first turn of several."""
    found = {name: [] for name in sides}
    for turn in range(runs + (runs > 1)):
        for name, run in sides.items():
            done = run(*case, seconds)
            if turn or runs == 1:
                found[name].append(done)
    return found


def compare(name, found, ours, peer, note):
    made = []
    for suffix, unit, better, key in METRICS:
        if found[peer][0][key] == 0:  # fio on the device has no server
            continue
        made.append(lib.make_case(f"{name}{suffix}", unit, better, [run[key] for run in found[ours]], [run[key] for run in found[peer]],
                                  peer, note))
    return made


def added(name, found, ours):
    """One at a time: what the way to the disk costs, beside the least that it could."""
    more = [run["p50_us"] - local["p50_us"] for run, local in zip(found[ours], found["fio on the device"])]
    return lib.make_case(f"{name}, added", "us", "lower", more, [run["p50_us"] for run in found["ping-pong"]], "bare ping-pong, polling",
                         "the median above fio's on the device")


def in_memory_beside_tgt(ctx, cairn, runs, seconds):
    """Both take each page from their file: Cairn from its mapping, and tgt by system calls."""
    with storage.memory_file(SPAN_MIB) as file:
        if file is None or not lib.have("tgtd"):
            return []
        with contextlib.closing(block_peers.Tgt(ctx, file, SPAN_MIB)) as tgt:
            cases = []
            for op in ("write", "read"):
                cairn.set_cache("auto" if op == "write" else 0)
                found = samples({"NVMe/TCP": cairn.nvme, "iSCSI": cairn.iscsi, "tgt iSCSI": tgt.run}, (op, 4 * KIB, 32), runs, seconds)
                for ours in ("NVMe/TCP", "iSCSI"):
                    cases += compare(f"in memory, uncached, {ours} {op} 4 KiB depth 32", found, ours, "tgt iSCSI", "only Cairn maps the file")
    print(*map(lib.row, cases), sep="\n", flush=True)
    return cases


def in_memory(ctx):
    """A node whose disk is a file in memory: what the way there and the node itself cost. Reads find it in the node's cache."""
    seconds, runs = (0.2, 1) if ctx.quick else (SECONDS, min(ctx.runs, RUNS))
    cases = []

    def add(*made):
        cases.append(lib.make_case(*made))
        print(lib.row(cases[-1]), flush=True)

    with storage.memory_file(DEVICE_MIB) as device:
        if device is None:
            print("  /dev/shm is too small: no disk in memory")
            return cases
        cairn = block_peers.Cairn(ctx, device, SPAN_MIB)
        try:
            def ours(op, span=CACHED_SPAN):
                return {"ours": functools.partial(cairn.nvme, span=span if op == "read" else None)}

            def beside_bare(op, size, depth, key, span=CACHED_SPAN):
                bare = functools.partial(block_peers.Bare(ctx).ping_pong, span=span if op == "read" and size == MIB else None)
                found = samples(ours(op, span) | {"bare": bare}, (op, size, depth), runs, seconds)
                return [[run[key] for run in found[side]] for side in ("ours", "bare")]

            # Before the small writes, which leave memory in small pieces.
            add("in memory NVMe/TCP read 1 MiB depth 8", "op/s", "higher", *beside_bare("read", MIB, 8, "iops"), "bare stream, polling",
                "both send out of 16 MiB")
            add("in memory NVMe/TCP read the same 1 MiB depth 8", "op/s", "higher", *beside_bare("read", MIB, 8, "iops", MIB), "bare stream, polling",
                "both send from the processor's cache")
            add("in memory NVMe/TCP write 1 MiB depth 8", "op/s", "higher", *beside_bare("write", MIB, 8, "iops"), "bare stream, polling",
                "the stream stores nothing")
            for op in ("read", "write"):
                name = f"in memory NVMe/TCP {op} 4 KiB"
                add(f"{name} depth 1, p50", "us", "lower", *beside_bare(op, 4 * KIB, 1, "p50_us"), "bare ping-pong, polling")
                found = samples(ours(op), (op, 4 * KIB, 32), runs, seconds)["ours"]
                for suffix, unit, better, key in METRICS:
                    add(f"{name} depth 32{suffix}", unit, better, [run[key] for run in found])
            if not ctx.quick:
                cases += in_memory_beside_tgt(ctx, cairn, runs, seconds)
        finally:
            cairn.close()
    return cases


def on_device(ctx, prefix, device, beside):
    fio = storage.Fio()
    cairn = block_peers.Cairn(ctx, device, SPAN_MIB)
    opened, cases = [cairn], []
    local = block_peers.Local(beside, SPAN_MIB, fio)
    bare = block_peers.Bare(ctx, beside)
    sides = {"NVMe/TCP": cairn.nvme, "fio on the device": local.run}
    try:
        if lib.have("tgtd"):
            opened.append(block_peers.Tgt(ctx, beside, SPAN_MIB))
            sides |= {"iSCSI": cairn.iscsi, "tgt iSCSI": opened[-1].run, "tgt iSCSI, durable": opened[-1].run_durable}
        else:
            print("  tgt is missing: scripts/setup.sh --bench")
        if lib.have("qemu-storage-daemon"):
            opened.append(block_peers.Nbd(ctx, beside, SPAN_MIB, fio))
            sides["qemu-storage-daemon NBD"] = opened[-1].run
        else:
            print("  qemu-storage-daemon is missing: scripts/setup.sh")
        for case in CASES[:2] if ctx.quick else CASES:
            op, size, depth = case
            cut = SHORT_TURNS if depth == 1 else 1
            seconds, runs = (0.2, 1) if ctx.quick else (SECONDS / cut, min(ctx.runs, RUNS) * cut)
            wanted = {name: run for name, run in sides.items() if op == "write" or not name.endswith("durable")}
            if depth == 1:
                wanted |= {"ping-pong": bare.ping_pong, "bare target": bare.target}
            if size == 4 * KIB and "iSCSI" in sides:
                tgt = "tgt iSCSI, durable" if op == "write" else "tgt iSCSI"
                wanted |= {f"{side} by libiscsi": functools.partial(sides[side], libiscsi=True) for side in ("iSCSI", tgt)}
            # Writes wait in the cache's memory until they go home.
            cairn.set_cache("auto" if op == "write" else 0)
            found = samples(wanted, case, runs, seconds)
            before = len(cases)
            for ours, peers in (("NVMe/TCP", ("fio on the device", "tgt iSCSI", "tgt iSCSI, durable", "qemu-storage-daemon NBD")),
                                ("iSCSI", ("tgt iSCSI", "tgt iSCSI, durable")),
                                ("iSCSI by libiscsi", ("tgt iSCSI by libiscsi", "tgt iSCSI, durable by libiscsi")), ("bare target", ())):
                name = f"{prefix}{ours} {op} {storage.size_name(size)} depth {depth}"
                for peer in peers:
                    if ours not in found or peer not in found:
                        continue
                    volatile = op == "write" and peer in ("tgt iSCSI", "qemu-storage-daemon NBD")
                    cases += compare(name, found, ours, peer, "only Cairn's is durable when answered" if volatile else "")
                if ours in found and depth == 1:
                    cases.append(added(name, found, ours))
            for made in cases[before:]:
                print(lib.row(made), flush=True)
    finally:
        for side in reversed(opened):
            side.close()
    return cases


def run(ctx):
    cases = []
    file, beside = ctx.scratch / "device", ctx.scratch / "beside"
    storage.write_out(file, DEVICE_MIB)
    storage.write_out(beside, SPAN_MIB)
    cases += on_device(ctx, "", file, beside)
    with storage.memory_device(DEVICE_MIB) as device, storage.memory_device(SPAN_MIB) as beside:
        if device is None or beside is None:
            print("  no right to make a loop device: no fast device")
            return cases + in_memory(ctx)
        storage.write_out(beside, SPAN_MIB)
        cases += on_device(ctx, "fast ", device, beside)
    return cases + in_memory(ctx)
