#!/usr/bin/env python3
"""What test_csi.py runs inside a guest whose kernel has NVMe authentication, on a network that Cairn does not trust."""

import kubelet
from cairntest.csi import MIB, RWX, fails, mounted
from initiator import run, sh, until
from kubelet import FOLDER, Attachment, live_paths, paths

SECRET = FOLDER / "secret"
OPTION = f"--nvme-secret-file={SECRET}"
SOON = "--discovery-interval=15s"


def new_secret():
    SECRET.write_text(sh("nvme gen-dhchap-key --hmac=0"))


def a_node_without_a_secret_is_told_the_cure():
    with kubelet.controller() as controller, kubelet.node_service("open") as node:
        attachment = Attachment(controller, node, controller.create("refused", 32 * MIB))
        attachment.attach()
        fails("FAILED_PRECONDITION.*volumes.open_networks", attachment.stage)


def write_after_reconnecting(attachment):
    for path in paths(attachment.context):
        (path / "reset_controller").write_text("1")
    until(lambda: live_paths(attachment.context) == 3, "all paths, after a reset")
    sh(f"echo written | dd of={attachment.path}/file conv=fsync")


def a_node_authenticates_and_follows_a_new_secret():
    new_secret()
    with kubelet.controller(OPTION) as controller, kubelet.node_service("secret", OPTION, SOON) as node:
        first, second = (Attachment(controller, node, controller.create(name, 32 * MIB)) for name in ("a", "b"))
        with first:
            # On a busy host, the emulated kernel's first authentication can time out.
            until(lambda: live_paths(first.context) == 3, "all paths")
            old = SECRET.read_text()
            new_secret()
            # A pod returns before its volume is detached.
            first.unpublish()
            first.unstage()
            first.staging.mkdir()
            first.stage()
            first.publish()
            second.attach()
            write_after_reconnecting(first)
            second.detach()
        second.attach()
        new = SECRET.read_text()
        SECRET.write_text(old)
        fails("FAILED_PRECONDITION.*not that of its target", second.stage)
        SECRET.write_text(new)
        with second:
            write_after_reconnecting(second)
        with Attachment(controller, node, controller.create("files", MIB, mounted(RWX)), mounted(RWX)) as files:
            sh(f"echo written | dd of={files.path}/file conv=fsync")
        assert "DHHC-1" not in controller.log() + node.log() + str(first.context)


kubelet.prepare_guest()
run((a_node_without_a_secret_is_told_the_cure, a_node_authenticates_and_follows_a_new_secret), [])
