"""A node whose volumes a guest uses. The guest changes them itself, with the `cairn` command; a line "@host REQUEST" of its
output asks for what only the host can do."""

import concurrent.futures
import random
import socket
import sys
import threading
import time

from cairntest import guest, iscsi, node

SECONDS = 900
# Of the host, for the guest.
GATEWAY = "10.0.2.2"


class Path:
    """A way of its own to a port of the host's loopback, until it is cut."""

    def __init__(self, port):
        self.to = ("127.0.0.1", port)
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.ends, self.copies = [], []
        self.accepting = threading.Thread(target=self.accept)
        self.accepting.start()

    def accept(self):
        while True:
            try:
                near, _ = self.listener.accept()
            except OSError:
                return
            try:
                far = socket.create_connection(self.to)
            except OSError:  # the node is away
                near.close()
                continue
            self.ends += [near, far]
            for ends in ((near, far), (far, near)):
                self.copies.append(threading.Thread(target=self.copy, args=ends))
                self.copies[-1].start()

    @staticmethod
    def copy(source, sink):
        try:
            while piece := source.recv(1 << 18):
                sink.sendall(piece)
        except OSError:
            pass
        for end in (source, sink):
            shut(end)

    def cut(self):
        """Connections end, and there are no new ones."""
        shut(self.listener)
        self.accepting.join()
        for end in self.ends:
            shut(end)
        for copy in self.copies:
            copy.join()
        for end in (self.listener, *self.ends):
            end.close()


def shut(end):
    try:
        end.shutdown(socket.SHUT_RDWR)
    except OSError:
        pass


class Overwriter:
    """Another host, which writes to the beginning of the first volume over and over."""

    def __init__(self, served):
        self.served, self.writing, self.over = served, None, False

    def start(self, size):
        self.writing = concurrent.futures.ThreadPoolExecutor(1).submit(self.write, int(size))

    def write(self, size):
        with iscsi.Initiator(self.served.endpoint("iscsi"), "iqn.2026-12.io.cairn:default", 0) as disk:
            while not self.over:
                length = random.choice([iscsi.BLOCK, 4096, iscsi.PORTION])
                disk.write(random.randrange(0, size, length), random.randbytes(length))

    def stop(self):
        """Raises what went wrong."""
        self.over = True
        if self.writing:
            self.writing.result()


class VolumeNode:
    """With a second path to its service ("nvmf" or "iscsi"), and a guest that runs `script` with both ports and the words."""

    def __init__(self, service):
        self.node = node.Node(settings={"reactors": 2, "volumes.public_address": GATEWAY})
        self.node.__enter__()
        # Initiators come back to where they were.
        for name, endpoint in self.node.listeners().items():
            self.node.settings[f"ports.{name}"] = endpoint.rpartition(":")[2]
        self.port = int(self.node.settings[f"ports.{service}"])
        self.path = Path(self.port)
        self.requests = {"kill": self.kill, "cut": self.path.cut}

    def close(self):
        self.path.cut()
        self.node.close()

    def kill(self):
        self.node.kill()
        time.sleep(1)
        self.node.start()

    def run_guest(self, script, words, modules, kernel=guest.KERNEL):
        """The script's status and output. It prints as it comes."""
        machine = guest.Guest(modules=modules, kernel=kernel)
        late = threading.Timer(SECONDS, lambda: machine.process.kill())
        environment = [f"CAIRN_ENDPOINT=http://{GATEWAY}:{self.node.settings['ports.admin']}",
                       f"CAIRN_TOKEN={self.node.ready['admin_token']}", f"CAIRN_BIN={node.bin_folder()}"]
        try:
            machine.start(["env", *environment, sys.executable, script, GATEWAY, self.port, self.path.port, *words])
            late.start()
            said = []
            for line in machine.output:
                said.append(line.decode(errors="replace"))
                print(said[-1], end="", flush=True)
                if said[-1].startswith("@host "):
                    _, what, *words = said[-1].split()
                    self.requests[what](*words)
            status, _ = machine.wait(60)
            return status, "".join(said)
        finally:
            late.cancel()
            machine.close()
