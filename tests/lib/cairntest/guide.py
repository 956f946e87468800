"""The recipes of a page in docs/guide, so that tests run what readers are shown."""

import re
import textwrap

from cairntest import node

_PARTS = re.compile(r"^#+ (?P<heading>.*)$|^```\w*\n(?P<fenced>(?s:.*?))^```$|(?<=\n\n)(?P<indented>(?: {4}.*\n)+)",
                    re.MULTILINE)


class Page:
    def __init__(self, name):
        self.text = (node.ROOT / "docs/guide" / f"{name}.md").read_text()
        self.left = {}  # the code blocks that nobody has taken yet, by heading
        heading = ""
        for part in _PARTS.finditer(self.text):
            if part["heading"]:
                heading = part["heading"]
            else:
                self.left.setdefault(heading, []).append(part["fenced"] or textwrap.dedent(part["indented"]))

    def take(self, heading):
        """The section's next code block."""
        block = self.left[heading].pop(0)
        if not self.left[heading]:
            del self.left[heading]
        return block

    def inline(self, start):
        """The first code in running text or a table that begins with `start`."""
        return re.search(f"`({re.escape(start)}[^`]*)`", self.text)[1]


def fill(recipe, values):
    """Replaces placeholders, the longest first and none twice."""
    pattern = "|".join(re.escape(name) for name in sorted(values, key=len, reverse=True))
    return re.sub(pattern, lambda found: values[found[0]], recipe)
