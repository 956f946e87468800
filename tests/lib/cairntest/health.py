"""The problems that `cairn health` reports, and running the cures that it prints."""

import re
import urllib.error
import urllib.request

from cairntest.cluster import eventually


def problems(node):
    return {problem["code"]: problem for problem in node.health()["problems"]}


def wait_for(node, code, naming=""):
    """The problem with this code whose description has `naming`."""
    return eventually(lambda: next((problem for problem in node.health()["problems"]
                                    if problem["code"] == code and naming in problem["what"]), None),
                      f"health reports {code} {naming}")


def commands(problem, after="", **placeholders):
    """The words of each command that the cure has between `after` and the next semicolon."""
    cure = problem["cure"]
    found = re.findall(r"cairn ([^,;()]+)", cure[cure.index(after):].split(";")[0])
    assert found, f"no command in: {cure}"
    return [[str(placeholders.get(word, word)) for word in command.split()] for command in found]


def run_cure(node, problem, after="", **placeholders):
    return [node.answer(*words, timeout=300) for words in commands(problem, after, **placeholders)][-1]


def wait_until_clean(node):
    def is_clean():
        health = node.health()
        return health["healthy"] and not health["problems"]
    try:
        eventually(is_clean, "health without problems", 180)
    except AssertionError as error:
        raise AssertionError(node.cli("health").stdout) from error


def give_up_lost_objects(node):
    """Deletes the lost objects, and accepts the loss of indexes."""
    eventually(lambda: not node.health()["groups"]["unavailable"], "all groups serve")
    lost = node.check_lost()
    for name in lost["names"]:
        node.s3().delete(name["bucket"], name["key"])
    for bucket in {*lost["buckets"], *(span["bucket"] for span in lost["key_ranges"])}:
        node.answer("bucket", "accept-loss", bucket)


def readyz(node):
    try:
        with urllib.request.urlopen(f"http://{node.endpoint('admin')}/readyz", timeout=30) as response:
            return response.status
    except urllib.error.HTTPError as refusal:
        return refusal.code
