"""A Debian guest under QEMU, with its own kernel, three terminals of root, and no network card."""

import contextlib
import shlex
import socket
import subprocess
import tarfile
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from disk import Disk

HERE = Path(__file__).resolve().parent
OUTPUT = HERE.parents[1] / "build/machine"
PATIENCE_S = 900
END = "--- exit status "
# The guest's clock counts instructions while it computes, so a slow or busy host sets off no timeouts in the guest.
QEMU = ("setpriv --pdeathsig KILL qemu-system-x86_64 -nodefaults -display none -nic none -no-reboot -accel tcg -icount 1 "
        "-m 2048 -device virtio-rng -device virtio-serial").split()
KERNEL = ("root=/dev/nvme0n1 rootwait rw console=ttyS0 panic=-1 quiet apparmor=0 "
          "mitigations=off cryptomgr.notests norandmaps no_timer_check tsc=reliable tsc_early_khz=1000000")  # for speed


class Terminal:
    """A shell in the guest."""

    def __init__(self, number: int, log: Path) -> None:
        self.number, self.log = number, log
        self.link, self.other_end = socket.socketpair()
        self.link.settimeout(PATIENCE_S)
        self.reader = self.link.makefile(errors="replace")

    def start(self, text: str) -> None:
        """Returns at once. `read_line` gives what the commands print."""
        self._note(f"$ {text.strip()}\n")
        self.link.sendall(("status=0; trap 'code=$?; [ $status != 0 ] || status=$code' ERR;"
                           f" eval {shlex.quote(text)} </dev/null; trap - ERR; echo {END}$status\n").encode())

    def read_line(self) -> str:
        line = self.reader.readline()
        if not line:
            raise AssertionError("the guest has ended")
        self._note(line)
        return line

    def run(self, text: str) -> tuple[str, int]:
        """Returns what the commands print, and the exit status of the first one that fails, or 0."""
        self.start(text)
        printed = ""
        while END not in printed:
            printed += self.read_line()
        printed, _, status = printed.rpartition(END)
        return printed, int(status)

    def succeed(self, text: str) -> str:
        printed, status = self.run(text)
        if status != 0:
            raise AssertionError(f"exit status {status} of:\n{text}\nIt printed:\n{printed}")
        return printed.strip()

    def wait_until(self, condition: str) -> str:
        """Repeats a command until it succeeds, and returns what it then prints."""
        deadline = time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline:
            printed, status = self.run(condition)
            if status == 0:
                return printed.strip()
            time.sleep(1)
        return self.succeed(condition)

    def _note(self, text: str) -> None:
        with self.log.open("a") as log:
            log.write(f"{time.strftime('%T')} {self.number} {text}")


class Guest:
    def __init__(self, folder: Path, log: Path, disks: Sequence[Disk], has_systemd: bool) -> None:
        self.folder, self.log, self.disks, self.has_systemd = folder, log, disks, has_systemd

    def boot(self) -> Terminal:
        """Returns the first terminal."""
        self.terminals = [Terminal(number, self.log) for number in (1, 2, 3)]
        ports, disks = [terminal.other_end for terminal in self.terminals], [disk.connect() for disk in self.disks]
        command = [*QEMU, "-kernel", f"{OUTPUT}/vmlinuz",
                   "-append", KERNEL + ("" if self.has_systemd else " init=/usr/local/bin/terminals"),
                   "-chardev", f"file,id=console,append=on,path={self.log}", "-serial", "chardev:console",
                   "-drive", f"if=none,id=root,cache=unsafe,file={self.folder}/root.qcow2",
                   "-device", "nvme,serial=root,drive=root", "-drive", f"if=virtio,format=raw,file={self.folder}/files.tar"]
        for n, end in enumerate(ports):
            command += ["-chardev", f"socket,id=t{n},fd={end.fileno()}", "-device", f"virtserialport,chardev=t{n}"]
        for end in disks:
            command += ["-drive", f"if=virtio,format=raw,file.driver=nbd,file.server.type=fd,file.server.str={end.fileno()}"]
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, pass_fds=[end.fileno() for end in ports + disks])
        for end in ports + disks:
            end.close()
        self.terminals[0].run("systemctl is-system-running --wait" if self.has_systemd else "true")
        return self.terminals[0]

    def reboot(self) -> Terminal:
        self.terminals[0].start("systemctl reboot")
        self.process.wait(PATIENCE_S)
        return self.boot()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


@contextlib.contextmanager
def running(name: str, files: dict[str, Path], disks: Sequence[Disk] = (), has_systemd: bool = True) -> Iterator[Guest]:
    """A new guest, with `files` under these names in root's home directory. `disks` are /dev/vdb, /dev/vdc and so on."""
    log = OUTPUT / f"{name}.log"
    log.write_text("")
    with tempfile.TemporaryDirectory(dir=OUTPUT) as folder, contextlib.ExitStack() as end:
        subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", OUTPUT / "root.img",
                        f"{folder}/root.qcow2"], check=True)
        with tarfile.open(f"{folder}/files.tar", "w", dereference=True) as tar:
            for target, source in {**files, "client.py": HERE / "guest/client.py"}.items():
                tar.add(source, target)
        guest = Guest(Path(folder), log, disks, has_systemd)
        end.callback(guest.kill)
        guest.boot().succeed("tar -xm --no-same-owner -f /dev/vda")
        try:
            yield guest
        except AssertionError:
            with contextlib.suppress(AssertionError, OSError):  # for the log
                guest.terminals[0].run("journalctl --no-pager -n 100" if has_systemd else "tail ~/*.log")
            raise
