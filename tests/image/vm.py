"""A virtual machine for tests: QEMU, driven over its serial line like a person at the console.

KVM only where it works; no network but what a test asks for. The serial line is read all the time: unread, it stalls
the guest. A guest that starts again ends its QEMU (a warm reset costs a minute without KVM) and is started anew."""
import atexit
import codecs
import os
import re
import resource
import shutil
import socket
import subprocess
import threading
import time

KVM = os.access("/dev/kvm", os.W_OK) and any(os.path.exists(f"/sys/module/{name}") for name in ("kvm_intel", "kvm_amd"))
# Without KVM everything is slower by the factor of an interpreter, and machines for tests are busy: no limit shall be
# reached because of that.
SLOW = 1 if KVM else 12
# Where the guest finds a web server, if a test gives it one.
WEB = "10.0.2.100"
# What a kernel says that got no processor while it counted ticks. It starts again then, as real machines do.
STARVED = "IO-APIC + timer doesn't work"


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


def plain(text):
    """Without the terminal's control sequences."""
    return re.sub(r"\x1b[\[(][0-9;?]*[A-Za-z]|\r", "", text)


class Failed(Exception):
    """Something that should have been on the screen was not."""


class Machine:
    def __init__(self, name, folder, image, uefi=True, size="4G", memory=768, ports=(), tap=None, mac=None, extra=(),
                 backing="raw", disk=("virtio-blk-pci,drive=disk",), card="virtio-net-pci", tpm=False, served=None):
        self.name, self.folder, self.uefi, self.memory = name, folder, uefi, memory
        self.extra, self.tap, self.mac = list(extra), tap, mac
        # devices between the machine and its disk, and its network card
        self.hardware, self.card = [word for device in disk for word in ("-device", device)], card
        self.ports = {port: free_port() for port in ports}
        # a file that the guest gets from WEB, whatever it asks there for
        self.served = served
        self.disk = os.path.join(folder, f"{name}.qcow2")
        self.log = os.path.join(folder, f"{name}.serial.log")
        self.monitor_path = os.path.join(folder, f"{name}.monitor")
        self.board, self.firmware = "q35", "/usr/share/OVMF/OVMF_CODE_4M.fd"
        self.process = self.chip = None
        self.tpm = os.path.join(folder, f"{name}.tpm") if tpm else None
        self.text, self.seen, self.condition = "", 0, threading.Condition()
        # without an image the disk is blank
        under = ["-F", backing, "-b", os.path.abspath(image)] if image else []
        subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", *under, self.disk, size], check=True)
        self.variables = os.path.join(folder, f"{name}.vars")
        shutil.copy("/usr/share/OVMF/OVMF_VARS_4M.fd", self.variables)

    def power_on(self, extra=()):
        self.options = extra
        serial = os.path.join(self.folder, f"{self.name}.serial")
        for path in (serial, self.monitor_path):
            if os.path.exists(path):
                os.unlink(path)
        command = ["qemu-system-x86_64", "-name", self.name, "-machine", self.board, "-smp", "1", "-m", str(self.memory),
                   "-nodefaults", "-no-user-config", "-no-reboot", "-vga", "std", "-display", "none",
                   # one that gets no processor for a minute hangs in the eyes of its watchdog
                   *([] if KVM else ["-global", "ICH9-LPC.noreboot=true"]),
                   "-accel", "kvm" if KVM else "tcg", "-cpu", "host" if KVM else "qemu64", "-device", "virtio-rng-pci",
                   "-device", "virtio-balloon-pci,id=balloon",
                   "-drive", f"file={self.disk},if=none,id=disk,format=qcow2,cache=writeback", *self.hardware,
                   "-serial", f"unix:{serial},server=on,wait=off", "-monitor", f"unix:{self.monitor_path},server=on,wait=off"]
        if self.uefi:
            command += ["-drive", f"if=pflash,format=raw,readonly=on,file={self.firmware}",
                        "-drive", f"if=pflash,format=raw,file={self.variables}"]
        if self.tap:
            command += ["-netdev", f"tap,id=n0,ifname={self.tap},script=no,downscript=no"]
        else:
            forward = "".join(f",hostfwd=tcp:127.0.0.1:{host}-:{guest}" for guest, host in self.ports.items())
            command += ["-netdev", f"user,id=n0,restrict=on{forward}{self._web()}"]
        command += ["-device", f"{self.card},netdev=n0,romfile=" + (f",mac={self.mac}" if self.mac else "")]
        if self.tpm:
            command += self._tpm()
        self.started = time.monotonic()
        self.errors = open(os.path.join(self.folder, f"{self.name}.qemu.log"), "ab")
        # Python ignores the signal of a file that may not grow; so does QEMU then, and its guest has a disk that fails
        self.process = subprocess.Popen(command + self.extra + list(extra), stdin=subprocess.DEVNULL,
                                        stdout=self.errors, stderr=self.errors, restore_signals=False)
        # A scenario that fails before it can clean up must not leave its emulator running.
        atexit.register(self.process.kill)
        self.serial = socket.socket(socket.AF_UNIX)
        for _ in range(100):
            try:
                self.serial.connect(serial)
                break
            except OSError:
                if self.process.poll() is not None:
                    raise Failed(f"QEMU ended: see {self.errors.name}")
                time.sleep(0.1)
        self.text, self.seen = "", 0
        threading.Thread(target=self._read, args=(self.serial,), daemon=True).start()
        return self

    def _web(self):
        """A web server for the guest: a process for each connection, which hears the question and sends the file."""
        if not self.served:
            return ""
        path = os.path.join(self.folder, f"{self.name}.serve.sh")
        with open(path, "w", encoding="utf-8") as file:
            file.write(f"""file='{self.served}'
while read -r line && [ ${{#line}} -gt 1 ]; do :; done
printf 'HTTP/1.1 200 OK\\r\\nContent-Length: %s\\r\\nConnection: close\\r\\n\\r\\n' "$(stat -c %s "$file")"
cat "$file"
""")
        return f",guestfwd=tcp:{WEB}:80-cmd:sh {path}"

    def _tpm(self):
        """Starts the TPM 2.0, which ends with the machine; returns the options for it."""
        os.makedirs(self.tpm, exist_ok=True)
        line = os.path.join(self.folder, f"{self.name}.chip")
        if os.path.exists(line):
            os.unlink(line)
        self.chip = subprocess.Popen(["swtpm", "socket", "--tpm2", "--tpmstate", f"dir={self.tpm}", "--terminate",
                                      "--ctrl", f"type=unixio,path={line}", "--log", f"file={self.tpm}.log"])
        while not os.path.exists(line):
            if self.chip.poll() is not None:
                raise Failed(f"the TPM ended: see {self.tpm}.log")
            time.sleep(0.1)
        return ["-chardev", f"socket,id=chip,path={line}", "-tpmdev", "emulator,id=tpm,chardev=chip", "-device", "tpm-tis,tpmdev=tpm"]

    def clear_tpm(self):
        """What it kept is gone, as after clearing it in the firmware."""
        shutil.rmtree(self.tpm)

    def _read(self, serial):
        # a character or a control sequence may come in two pieces
        decoder, rest = codecs.getincrementaldecoder("utf-8")("replace"), ""
        with open(self.log, "ab") as log:
            while True:
                try:
                    data = serial.recv(65536)
                except OSError:
                    return
                if not data:
                    return
                log.write(data)
                log.flush()
                text = rest + decoder.decode(data)
                whole = re.search(r"(\x1b([\[(][0-9;?]*)?)?$", text).start()
                rest = text[whole:]
                with self.condition:
                    self.text += plain(text[:whole])
                    self.condition.notify_all()

    def expect(self, pattern, seconds=60):
        """Waits for text after what was waited for before."""
        deadline = time.monotonic() + seconds * SLOW
        with self.condition:
            while True:
                found = re.compile(pattern, re.S).search(self.text, self.seen)
                if found:
                    self.seen = found.end()
                    return found
                left = deadline - time.monotonic()
                if left <= 0:
                    raise Failed(f"{self.name}: no {pattern!r} in {seconds * SLOW} s; last seen: {self.text[-1500:]!r}")
                if self.process.poll() is not None and STARVED in self.text:
                    self._closed()
                    self.power_on(self.options)
                if self.process.poll() is not None and left < seconds * SLOW - 5:
                    raise Failed(f"{self.name}: ended while waiting for {pattern!r}; last seen: {self.text[-1500:]!r}")
                self.condition.wait(min(left, 1))

    def type(self, line=""):
        self.serial.sendall(line.encode() + b"\r")

    def answer(self, question, line="", seconds=60):
        self.expect(question, seconds)
        time.sleep(0.3)
        self.type(line)

    def choose(self, title, seconds=60):
        """Takes an entry of the console's menu."""
        self.refresh()
        number = self.expect(rf"[\n ] +(\d+)  {re.escape(title)}", seconds).group(1)
        self.answer("Choice: ", number, seconds)

    def refresh(self):
        """Shows the menu anew: an empty choice does nothing else."""
        with self.condition:
            self.seen = len(self.text)
        self.type()

    def back(self, seconds=120):
        self.answer("Press Enter", "", seconds)

    def monitor(self, command):
        with socket.socket(socket.AF_UNIX) as monitor:
            monitor.connect(self.monitor_path)
            monitor.settimeout(10)
            data = b""
            while not data.endswith(b"(qemu) "):
                data += monitor.recv(4096)
            monitor.sendall(command.encode() + b"\n")
            data = b""
            while not data.endswith(b"(qemu) "):
                data += monitor.recv(4096)
            return data.decode("utf-8", "replace")

    def memory_used(self):
        """MiB that the guest cannot give to anybody else, as it says itself."""
        balloon = "/machine/peripheral/balloon"
        self.monitor(f"qom-set {balloon} guest-stats-polling-interval 1")
        deadline = time.monotonic() + 10 * SLOW
        while time.monotonic() < deadline:
            time.sleep(2)
            told = self.monitor(f"qom-get {balloon} guest-stats")
            free, all_ = (re.search(rf'"stat-{name}-memory": (\d+)', told) for name in ("available", "total"))
            if free and all_ and int(all_[1]) < 1 << 60:
                return (int(all_[1]) - int(free[1])) >> 20
        raise Failed(f"{self.name}: it does not tell its memory: {told[-500:]!r}")

    def screen(self, name):
        """A picture of the screen and the text of the serial line."""
        path = os.path.join(self.folder, f"{self.name}-{name}")
        # its console looks every two seconds whether there is anything new
        time.sleep(3)
        self.monitor(f"screendump {path}.png -f png" if self._png() else f"screendump {path}.ppm")
        with open(path + ".txt", "w", encoding="utf-8") as file:
            file.write(self.text[-4000:])
        return path

    @staticmethod
    def _png():
        version = subprocess.run(["qemu-system-x86_64", "--version"], capture_output=True, text=True).stdout
        found = re.search(r"version (\d+)\.(\d+)", version)
        return found and (int(found[1]), int(found[2])) >= (7, 1)

    def break_disk(self):
        """What was never written cannot be written from now on, as with a disk whose host has no room left or that breaks."""
        resource.prlimit(self.process.pid, resource.RLIMIT_FSIZE, (os.path.getsize(self.disk), resource.RLIM_INFINITY))

    def wait_off(self, seconds=90):
        try:
            self.process.wait(seconds * SLOW)
        except subprocess.TimeoutExpired:
            raise Failed(f"{self.name}: still runs; last seen: {self.text[-1500:]!r}") from None
        self._closed()

    def power_off(self):
        self.choose("Power off")
        self.answer("Power off now", "y")
        self.wait_off()

    def cut(self):
        """Pulls the plug."""
        if self.process and self.process.poll() is None:
            self.process.kill()
            self.process.wait()
        self._closed()

    def _closed(self):
        try:
            self.serial.close()
        except OSError:
            pass
        self.errors.close()
        if self.chip:
            # it ends with its machine; one that no machine has found does not
            try:
                self.chip.wait(10 * SLOW)
            except subprocess.TimeoutExpired:
                self.chip.kill()
                self.chip.wait()


def with_credential(text):
    """Options that offer answers as a systemd credential in SMBIOS."""
    import base64
    data = base64.b64encode(text.encode()).decode()
    return ["-smbios", f"type=11,value=io.systemd.credential.binary:posthouse.node={data}"]
