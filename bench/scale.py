"""What starts, scrubs, rebuilds and other jobs cost on large machines, as counts, beside the last release."""

import sys
from collections.abc import Callable, Iterator
from typing import Any

import lib

sys.path.insert(0, str(lib.ROOT / "tests/lib"))
from cairntest import release, scale  # noqa: E402
from cairntest.scale import growth, growth_jobs  # noqa: E402
from cairntest.scale.rig import Count, Rig  # noqa: E402

PEER = f"release {release.COMMIT}"


def measure(job: Callable[[Rig], Iterator[Count]], program: str | None = None) -> dict[str, Count]:
    with Rig(program) as rig:
        counts = list(job(rig))
    return {count.case: count for count in counts}


def run(ctx: lib.Context) -> list[dict[str, Any]]:
    """Each job runs once, since its counts hardly vary."""
    cases = []
    for job in [scale.device_jobs.start_after_crash] if ctx.quick else scale.JOBS:
        theirs = {} if ctx.quick else measure(job, release.cairnd())
        for name, count in measure(job).items():
            cases.append(lib.make_case(name, count.unit, "lower", [count.value], theirs and [theirs[name].value],
                                       PEER if theirs else "", f"the limit is {count.limit:g}"))
            print(lib.row(cases[-1]), flush=True)
    for growth_job in () if ctx.quick else growth_jobs.JOBS:
        for grown in growth.measure(growth_job):
            cases.append(lib.make_case(grown.case, "times", "lower", [grown.ratio],
                                       note=f"at ten times the size: {grown}; the limit is {grown.limit:g}"))
            print(f"{lib.row(cases[-1])}{grown}", flush=True)
    return cases
