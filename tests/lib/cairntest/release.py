"""Earlier versions, built from the repository's history when they are first needed."""

from . import node as nodes
from . import suite

COMMIT = "1f4f67b"
FIRST_CLUSTER_COMMIT = "e8927736"  # The first with clusters. It knows only cluster format 1.
FORMAT_2_COMMIT = "8a4aacd6"  # The release with cluster format 2 and device format 2.


def cairnd(commit: str = COMMIT) -> str:
    source = nodes.bin_folder() / f"release-{commit}"
    program = source / "build/release/cairnd"
    if not program.exists():
        source.mkdir(exist_ok=True)
        suite.run(["git", "archive", "--output", source / "source.tar", commit], cwd=nodes.ROOT)
        suite.run(["tar", "xf", "source.tar"], cwd=source)
        suite.run(["cmake", "--preset", "release"], cwd=source)
        suite.run(["cmake", "--build", "build/release", "--target", "cairnd"], cwd=source, timeout=3000)
    return str(program)


def replace(node: nodes.Node) -> nodes.Node:
    """Restarts a running node with this build."""
    node.stop()
    node._command = [str(nodes.bin_folder() / "cairnd")]
    node.start()
    return node
