"""The page of metrics, from the names and help texts in the source. A running node lacks many of them, such as those
of RDMA and of backups. tests/e2e/test_admin.py fails if a node has one that these patterns miss."""

import re
from collections.abc import Iterator

import checklib
from refgen import template

_NOT_OF_A_NODE = re.compile(r"_test\.cc$|_tests/|/testing/|^src/(scenarios|tools)/")
_STRING = r'"(?:\\.|[^"\\\n])*"'
_CONSTANT = re.compile(rf"^constexpr [^=\n]*\b(k\w+) =\s*({_STRING});", re.MULTILINE)
# The registry's functions, and the lambdas that wrap them.
_CALL = re.compile(r'\b(counter|gauge|histogram|set|add|family)\(\s*(?:fmt::format\()?"((?:[a-z0-9]+|\{\})_\w+)"'
                   rf"(?:, whose\))?,\s*({_STRING})")
_EXPOSED = re.compile(r"# HELP (\w+) (.*?)\\n# TYPE \1 (\w+)")
_OWNERS_OF_TLS = ("srpc", "nvmf")  # what TlsMetrics gets as `whose`


def _simplified(source: str) -> str:
    """With adjacent string literals joined, and constants replaced by their strings."""
    source = re.sub(r'"\s*\n\s*"', "", source)
    constants = dict(_CONSTANT.findall(source))
    return re.sub(r"\bk[A-Z]\w+", lambda name: constants.get(name[0], name[0]), source) if constants else source


def find(source: str) -> Iterator[tuple[str, str]]:
    """Each name with its meaning, in the order of the source."""
    source = _simplified(source)
    found = [(name, text[1:-1], kind) for kind, name, text in _CALL.findall(source)] + _EXPOSED.findall(source)
    for name, text, kind in found:
        if re.match(r"i?[A-Z0-9]", text):  # `add` and `set` have other uses too.
            meaning = text.rstrip(".").replace("{}", "N") + (" (histogram)" if kind == "histogram" else "")
            yield from ((name.format(owner), meaning) for owner in (_OWNERS_OF_TLS if "{}" in name else ("",)))


def _check_prose(names: set[str]) -> None:
    families = {name.split("_")[0] for name in names}
    for name, family in re.findall(r"`(([a-z0-9]+)_\w*[a-z])`", template.read("metrics")):
        if family in families and name not in names:
            raise SystemExit(f"reference: scripts/refgen/metrics.md.in names {name}, which is no metric")


def page(tree: checklib.Tree) -> str:
    rows: dict[str, list[str]] = {}
    for path in sorted(str(path.relative_to(tree.root)) for path in (tree.root / "src").rglob("*")):
        if path.endswith(checklib.CPP_SUFFIXES) and not _NOT_OF_A_NODE.search(path):
            for name, meaning in find(tree.read(path)):
                rows.setdefault(name, [template.plain(meaning)])
    _check_prose(set(rows))
    return template.fill("metrics", "the help texts in src/", ("metric", "meaning"), rows)
