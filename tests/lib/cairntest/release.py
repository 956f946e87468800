"""The previous release, built from the repository's history when it is first needed. Only tests/archives/make.py builds
earlier ones."""

import fcntl
import pathlib

from . import node as nodes
from . import suite

COMMIT = "fae73c7e"
ADVANCED_CACHE = "#if __has_include(<rocksdb/advanced_cache.h>)\n#include <rocksdb/advanced_cache.h>\n#endif\n"


def _port(source: pathlib.Path) -> None:
    """These commits are older than the RocksDB and the Boost of Debian 13."""
    for header in source.glob("src/kv/rocks_*.h"):
        if (include := "#include <rocksdb/cache.h>\n") in (text := header.read_text()):
            header.write_text(text.replace(include, include + ADVANCED_CACHE))
    parser = source / "src/gateway/http/head_parser.cc"
    parser.write_text(parser.read_text().replace("boost::string_view", "boost::beast::string_view"))


def _build(commit: str, source: pathlib.Path) -> None:
    suite.run(["git", "archive", "--output", source / "source.tar", commit], cwd=nodes.ROOT)
    suite.run(["tar", "xf", "source.tar"], cwd=source)
    if commit != COMMIT:
        _port(source)
    suite.run(["cmake", "--preset", "release"], cwd=source)
    suite.run(["cmake", "--build", "build/release", "--target", "cairnd", "cairn"], cwd=source, timeout=3000)


def cairnd(commit: str = COMMIT) -> str:
    source = nodes.bin_folder() / f"release-{commit}"
    program = source / "build/release/cairnd"
    source.mkdir(exist_ok=True)
    # Tests that run side by side may need the same release.
    with open(source / "build.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not program.exists():
            _build(commit, source)
    return str(program)


def replace(node: nodes.Node) -> nodes.Node:
    """Restarts a running node with this build."""
    node.stop()
    node._command = [str(nodes.bin_folder() / "cairnd")]
    node.start()
    return node


if __name__ == "__main__":
    cairnd()
