"""Reads a program's tree of commands from what CLI11 prints for --help."""

import dataclasses
import os
import pathlib
import re
import subprocess
from collections.abc import Iterator

_COLUMN = 30  # where CLI11 starts a description; it moves to the next line if the left column is wider
_NAMES = re.compile(r"[a-z][a-z0-9-]*(, [a-z-]+)*")

Entry = tuple[str, str]  # the left column and the description


@dataclasses.dataclass
class Command:
    header: str  # all that precedes the usage
    usage: str
    arguments: list[Entry] = dataclasses.field(default_factory=list)
    listed: dict[str, list[Entry]] = dataclasses.field(default_factory=dict)  # its commands, by their heading
    footer: list[str] = dataclasses.field(default_factory=list)  # paragraphs
    aliases: list[str] = dataclasses.field(default_factory=list)
    sections: dict[str, list["Command"]] = dataclasses.field(default_factory=dict)

    @property
    def words(self) -> list[str]:
        return self.usage.partition(" [OPTIONS]")[0].split()

    def walk(self) -> Iterator["Command"]:
        yield self
        for commands in self.sections.values():
            for command in commands:
                yield from command.walk()


def run(program: pathlib.Path, *arguments: str) -> str:
    if not program.exists():
        raise SystemExit(f"reference: {program} is not built: run make build, or name the build in CAIRN_BUILD")
    # By its bare name, because the usage repeats it.
    done = subprocess.run([program.name, *arguments], executable=program, capture_output=True, encoding="utf-8",
                          env={**os.environ, "LC_ALL": "C"}, check=False)
    if done.returncode != 0:
        raise SystemExit(f"reference: {program} {' '.join(arguments)} failed: {done.stderr.strip()}")
    return done.stdout


def _entries(lines: str) -> list[Entry]:
    entries = []
    for line, below in re.findall(rf"^(.+)(?:\n {{{_COLUMN}}}(.+))?", lines, re.MULTILINE):
        entries.append((line.strip(), below) if below else (line[:_COLUMN].strip(), line[_COLUMN:]))
    return entries


def parse(text: str) -> Command:
    header, _, rest = text.partition("Usage: ")
    usage, _, rest = rest.partition("\n")
    command = Command(header.strip(), usage)
    for paragraph in re.split(r"\n\n+|\n(?=Exit codes:)", rest.strip("\n")):
        title, _, lines = paragraph.partition(":\n")
        entries = _entries(lines)
        if title in ("Positionals", "Options"):
            command.arguments += entries
        elif "SUBCOMMAND" in usage and entries and all(_NAMES.fullmatch(names) for names, _ in entries):
            command.listed[title] = entries
        else:
            command.footer.append(paragraph)
    return command


def _read(program: pathlib.Path, words: list[str], inherited: list[str]) -> Command:
    command = parse(run(program, *words, "--help"))
    footer = command.footer
    if footer == inherited:  # CLI11 gives a command without a footer that of its parent.
        command.footer = []
    # A required argument comes before the command, as in `cairn-inspect DEVICE check`.
    words = words + [left.split()[0] for left, _ in command.arguments if re.match(r"\w.* REQUIRED", left)]
    for title, entries in command.listed.items():
        for names, _ in entries:
            name, *aliases = names.split(", ")
            child = _read(program, [*words, name], footer)
            child.aliases = aliases
            command.sections.setdefault(title, []).append(child)
    return command


def read_program(program: pathlib.Path) -> Command:
    return _read(program, [], [])


def read_version(program: pathlib.Path) -> str:
    """The release's number, without the commit."""
    return run(program, "--version").split()[1].partition("+")[0]
