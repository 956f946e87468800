"""The pages of commands, settings, admin routes and health codes."""

import json
import pathlib
import re
from typing import Any

from refgen import template
from refgen.help_text import Command

_OPENAPI = "src/admin/openapi/openapi.json"
_HEALTH_CODES = "src/base/health_codes.inc"
_SETTING = re.compile(r"^\[(\w+)\]$|^# (.*) \(([^()]*)\)\n(\w+) = (.*)  # default$", re.MULTILINE)
_HEALTH_CODE = re.compile(r'((?:^// .*\n)+)CAIRN_HEALTH_CODE\(\w+,\s*"(\w+)",\s*(\w+),\s*\w+,\s*"([\w/-]+)"\)',
                          re.MULTILINE)


def commands(cairn: Command) -> str:
    text = template.start("commands", "cairn --help")
    for title, listed in cairn.sections.items():
        text += f"\n## {title}\n\n"
        for first in listed:
            text += _command_lines(first)
    return text


def _command_lines(first: Command) -> str:
    """A command, and one level of list below it for all its verbs."""
    text = f"- `{first.words[1]}`: {template.plain(first.header)}\n"
    for command in first.walk():
        if command is not first and not command.sections:
            text += f"  - `{' '.join(command.words[2:])}`: {template.plain(command.header)}\n"
    return text


def _values(kind: str) -> str:
    """From `number, 1 to 64, or auto` and `one of on, off`."""
    if kind.startswith("one of "):
        return kind.removeprefix("one of ")
    return re.sub(r"^(number|size|duration), |, or auto$| of texts$", "", kind)


def settings(config: str) -> str:
    rows = {}
    prefix = ""
    for section, meaning, kind, key, default in _SETTING.findall(config):
        if section:
            prefix = section + "."
        else:
            rows[prefix + key] = [default.strip('"'), _values(kind), template.plain(meaning)]
    if len(rows) != len(re.findall(r"^\w+ = ", config, re.MULTILINE)):
        raise SystemExit("reference: cairnd --print-config has a line that scripts/refgen/markdown_pages.py can't read")
    return template.fill("settings", "cairnd --print-config", ("setting", "default", "values", "meaning"), rows)


def _operation(method: str, operation: dict[str, Any]) -> str:
    roles = "".join(role[0].upper() for role in operation.get("x-roles", []) if role != "administrator")
    note = "no token" if operation.get("security") == [] else roles
    summary = operation["summary"][0].lower() + operation["summary"][1:]
    return f"{method.upper()} {template.plain(summary)}" + (f" ({note})" if note else "")


def admin_routes(root: pathlib.Path) -> str:
    api = json.loads((root / _OPENAPI).read_text(encoding="utf-8"))
    rows: dict[str, list[list[str]]] = {tag["name"]: [] for tag in api["tags"]}
    for path, item in api["paths"].items():
        operations = {method: operation for method, operation in item.items() if method != "parameters"}
        tag = next(iter(operations.values()))["tags"][0]
        rows[tag].append([f"`{path}`", "<br>".join(_operation(*pair) for pair in operations.items())])
    tables = (f"\n## {tag.capitalize()}\n\n{template.table(('path', 'methods'), found)}" for tag, found in rows.items())
    return template.start("admin-routes", _OPENAPI) + "".join(tables)


def health(root: pathlib.Path) -> str:
    source = (root / _HEALTH_CODES).read_text(encoding="utf-8")
    rows = []
    pages: dict[str, str] = {}  # by the text of their links
    for comment, code, unhealthy, page in _HEALTH_CODE.findall(source):
        if not (root / f"docs/{page}.md").exists():
            raise SystemExit(f"reference: {_HEALTH_CODES} gives {code} the page docs/{page}.md, which doesn't exist")
        meaning = " ".join(line.removeprefix("// ") for line in comment.splitlines())
        label = page.partition("/")[2]
        if pages.setdefault(label, page) != page:
            label = pages[page] = page
        rows.append([f"`{code}`", template.plain(meaning), unhealthy, f"[{label}]"])
    if len(rows) != source.count("\nCAIRN_HEALTH_CODE("):
        raise SystemExit(f"reference: a code in {_HEALTH_CODES} has no comment above it, or no page")
    links = "".join(f"[{label}]: ../{page}.md\n" for label, page in sorted(pages.items()))
    codes = template.table(("code", "meaning", "unhealthy", "page"), rows)
    return f"{template.start('health', _HEALTH_CODES)}\n{codes}\n{links}"
