#!/usr/bin/env python3
"""Draws the README's chart from the results of `make bench ONLY="replication s3 erasure"`."""

import argparse
import json
import math
import pathlib

ROOT = pathlib.Path(__file__).resolve().parent.parent
# Label, benchmark, case and the start of the peer's name.
BARS = (("3 replicas: write 4 KiB / Ceph", "replication", "write 4 KiB depth 32", "Ceph"),
        ("3 replicas: read 4 KiB / Ceph", "replication", "read 4 KiB depth 32", "Ceph"),
        ("3 replicas: write 1 MiB / Ceph", "replication", "write 1 MiB depth 8", "Ceph"),
        ("3 replicas: read 1 MiB / Ceph", "replication", "read 1 MiB depth 8", "Ceph"),
        ("3 replicas: PUT 4 KiB / radosgw", "s3", "PUT 4 KiB, three nodes", "radosgw"),
        ("4+2: PUT 1 MiB / MinIO", "erasure", "PUT 1 MiB", "MinIO"),
        ("4+2: GET 1 MiB / MinIO", "erasure", "GET 1 MiB", "MinIO"),
        ("4+2: GET 64 MiB / MinIO", "erasure", "GET 64 MiB", "MinIO"))
WIDTH, ROW, TOP, EVEN_AT, PER_DOUBLING = 720, 26, 40, 340, 75


def ratio_of(results: pathlib.Path, benchmark: str, name: str, peer: str) -> float:
    cases = json.loads((results / f"{benchmark}.json").read_text())
    found = [case["ratio"] for case in cases if case["case"] == name and case["peer"].startswith(peer)]
    if not found:
        raise SystemExit(f"chart: {benchmark}.json lacks '{name}' beside {peer}; run scripts/setup.sh --bench first")
    return float(found[0])


def bar(row: int, label: str, ratio: float) -> str:
    top, end = TOP + row * ROW, EVEN_AT + round(PER_DOUBLING * math.log2(ratio))
    colour = "#0072b2" if ratio >= 1 else "#d55e00"
    return (f'<text x="10" y="{top + 14}">{label}</text>\n'
            f'<rect x="{min(end, EVEN_AT)}" y="{top}" width="{abs(end - EVEN_AT)}" height="18" fill="{colour}"/>\n'
            f'<text x="{max(end, EVEN_AT) + 6}" y="{top + 14}">{ratio:.1f}</text>\n')


def chart(results: pathlib.Path) -> str:
    height = TOP + ROW * len(BARS) + 6
    bars = "".join(bar(row, label, ratio_of(results, *case)) for row, (label, *case) in enumerate(BARS))
    return (f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" font-family="sans-serif" '
            f'font-size="14">\n<rect width="100%" height="100%" fill="white"/>\n'
            '<text x="10" y="22" font-weight="bold">Throughput as a multiple of the peer\'s (logarithmic)</text>\n'
            f'{bars}<path d="M{EVEN_AT} {TOP - 6}V{height - 6}" stroke="black"/>\n</svg>\n')


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("results", nargs="?", type=pathlib.Path, default=ROOT / "build/bench")
    (ROOT / "docs/figures/peers.svg").write_text(chart(parser.parse_args().results))


if __name__ == "__main__":
    main()
