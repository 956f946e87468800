"""The released version, built from the repository's history when it is first needed."""

from . import node as nodes
from . import suite

COMMIT = "1f4f67b"


def cairnd() -> str:
    source = nodes.bin_folder() / f"release-{COMMIT}"
    program = source / "build/release/cairnd"
    if not program.exists():
        source.mkdir(exist_ok=True)
        suite.run(["git", "archive", "--output", source / "source.tar", COMMIT], cwd=nodes.ROOT)
        suite.run(["tar", "xf", "source.tar"], cwd=source)
        suite.run(["cmake", "--preset", "release"], cwd=source)
        suite.run(["cmake", "--build", "build/release", "--target", "cairnd"], cwd=source, timeout=3000)
    return str(program)
