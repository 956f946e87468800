#!/usr/bin/env python3
"""One guest migrates between two daemons under `fio --verify`, also cancelled and with either side killed.

QEMU can't migrate a guest that has mounted 9p, so this one has fio in its initramfs. It boots once.
"""

import json
import pathlib
import re
import socket
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
from cairntest import guest, suite, vhost  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402

# Without KVM, QEMU before 9.0 loses writes of the guest's CPUs in a migration, if the memory is a multiple of 64 pages:
# that path of cpu_physical_memory_sync_dirty_bitmap() doesn't reset the TLB.
MEMORY = f"{512 * 1024 + 8}K"
SECONDS = 300
SLOW, FAST = 8 << 10, 4 << 30  # bytes a second


def make_initramfs():
    archive = guest.first_stage(HERE / "migration_init.sh", ["virtio_pci", "virtio_blk"])
    fio = pathlib.Path(suite.need("fio"))
    archive.file("bin/fio", fio.read_bytes(), executable=True)
    archive.folder("lib64")
    for library in map(pathlib.Path, re.findall(r"(/\S+) \(0x", suite.run(["ldd", fio]).stdout)):
        archive.file(f"lib64/{library.name}", library.read_bytes(), executable=True)
    return archive.finish()


class Qemu:
    def __init__(self, folder, initramfs, daemon, *options):
        self.daemon, self.console, self.address = daemon, pathlib.Path(folder, "console"), f"unix:{folder}/incoming"
        ours, theirs = socket.socketpair()
        with ours, theirs:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", suite.need("qemu-system-x86_64"), "-nodefaults", "-no-user-config",
                 "-display", "none", "-no-reboot", "-machine", "q35,hpet=off,smm=off,graphics=off,memory-backend=ram",
                 "-accel", "tcg,thread=single,tb-size=128", "-cpu", guest.PROCESSOR, "-smp", "2", "-m", MEMORY,
                 "-object", f"memory-backend-memfd,id=ram,size={MEMORY},share=on", "-bios", "/usr/share/qemu/qboot.rom",
                 "-kernel", guest.KERNEL / "vmlinux", "-initrd", initramfs, "-append", guest.BOOT_OPTIONS,
                 "-serial", f"file:{self.console}", "-chardev", f"socket,id=qmp,fd={theirs.fileno()}",
                 "-mon", "chardev=qmp,mode=control", *daemon.ready["qemu_arguments"], *options],
                stdin=subprocess.DEVNULL, pass_fds=[theirs.fileno()])
            ours.settimeout(SECONDS)
            self.monitor = ours.makefile("rwb")
        self.monitor.readline()
        self.ask("qmp_capabilities")

    def output(self):
        return self.console.read_text(errors="replace") + self.daemon.log()

    def ask(self, command, arguments=None):
        self.monitor.write(json.dumps({"execute": command, "arguments": arguments or {}}).encode())
        self.monitor.flush()
        reply = next((one for one in map(json.loads, self.monitor) if "event" not in one), {})
        assert "return" in reply, f"{command}: {reply}\n{self.output()}"
        return reply["return"]

    def wait_for(self, check, what):
        eventually(lambda: self.process.poll() is not None or check(), what, SECONDS)
        assert self.process.poll() is None, self.output()

    def await_migration(self, status):
        self.wait_for(lambda: self.ask("query-migrate").get("status") == status, f"the migration is {status}")

    def await_pass(self):
        before = self.output().count("is verified")
        self.wait_for(lambda: self.output().count("is verified") > before, "fio ends a pass")

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.monitor.close()


class VhostGuestMigrationTest(vhost.VhostMixin, suite.unittest.TestCase):
    def start_qemu(self, daemon, *options):
        qemu = Qemu(self.folder(), self.initramfs, daemon, *options)
        self.addCleanup(qemu.kill)
        return qemu

    def await_reads(self):
        def reads():
            return self.members[0].answer("volume", "show", "v")["activity"]["read"]["operations"]

        before = reads()
        self.source.wait_for(lambda: reads() > before + 64, "the guest reads")

    def begin(self):
        """Until stop_source(), the migration is too slow to end. The destination stays paused, as with libvirt."""
        daemon, = (one for one in self.daemons if one is not self.source.daemon)
        self.destination = self.start_qemu(daemon, "-S", "-incoming", "defer")
        self.destination.ask("migrate-incoming", {"uri": self.destination.address})
        self.source.ask("migrate-set-capabilities",
                        {"capabilities": [{"capability": "pause-before-switchover", "state": True}]})
        self.source.ask("migrate-set-parameters", {"max-bandwidth": SLOW, "downtime-limit": 200})
        self.source.ask("migrate", {"uri": self.destination.address})
        self.source.await_migration("active")

    def stop_source(self):
        self.await_reads()
        self.source.ask("migrate-set-parameters", {"max-bandwidth": FAST})
        self.source.await_migration("pre-switchover")

    def transfer(self):
        self.stop_source()
        self.source.ask("migrate-continue", {"state": "pre-switchover"})
        self.source.await_migration("completed")
        self.destination.await_migration("completed")

    def resume_destination(self):
        self.source.kill()
        self.source = self.destination
        self.source.ask("cont")

    def completed(self):
        self.transfer()
        self.resume_destination()

    def cancelled_after_the_queues_have_stopped(self):
        self.stop_source()
        self.source.ask("migrate_cancel")
        self.source.await_migration("cancelled")
        self.destination.kill()

    def destination_killed_during_the_copy(self):
        self.destination.kill()
        self.source.await_migration("failed")

    def destination_and_its_daemon_killed_after_the_copy(self):
        self.transfer()
        self.destination.kill()
        self.destination.daemon.kill()
        self.source.ask("cont")
        self.destination.daemon.start()

    def source_daemon_killed_during_the_copy(self):
        self.source.daemon.kill()
        self.source.daemon.start()
        self.completed()

    def both_daemons_killed_during_the_handover(self):
        self.transfer()
        self.source.wait_for(lambda: "is offered" in self.source.daemon.log()[self.log_start:], "the offer is stored")
        self.source.daemon.kill()
        self.resume_destination()
        self.source.daemon.kill()
        self.source.daemon.start()

    def test_a_guest_migrates(self):
        self.initramfs = pathlib.Path(self.folder(), "initramfs")
        self.initramfs.write_bytes(make_initramfs())
        self.members = self.enterContext(Cluster(3)).nodes
        self.members[0].answer("volume", "create", "v", "32MiB")
        self.daemons = [self.launch("v", *options).wait_ready() for options in ([], ["--incoming"])]
        self.source = self.start_qemu(self.daemons[0])
        self.source.await_pass()
        for story in (self.completed, self.cancelled_after_the_queues_have_stopped,
                      self.source_daemon_killed_during_the_copy, self.destination_killed_during_the_copy,
                      self.destination_and_its_daemon_killed_after_the_copy,
                      self.both_daemons_killed_during_the_handover):
            print(story.__name__, flush=True)
            self.log_start = len(self.source.daemon.log())
            self.begin()
            story()
            self.source.await_pass()
        self.source.await_pass()


if __name__ == "__main__":
    suite.main()
