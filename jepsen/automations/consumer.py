"""A back office's program that takes each file away from its inbox at once."""

import contextlib
import ctypes
import os
import select
import struct
import threading
from dataclasses import dataclass
from pathlib import Path

LIBC = ctypes.CDLL(None)
IN_MOVED_TO, IN_CREATE, IN_ISDIR = 0x80, 0x100, 0x40000000
# The watch, the mask, the cookie and the length of the name that follows (inotify(7)).
EVENT = struct.Struct("iIII")


@dataclass
class Taken:
    path: Path
    content: bytes
    # When the file has got its name. Files within one tick of the kernel's clock have the same time.
    came_ns: int


class Consumer:
    """Leaves folders and hidden names alone, as the manual asks."""

    def __init__(self, inbox, desk):
        self.inbox, self.desk = inbox, desk
        self.taken = []
        self.trap = None
        self.working = threading.Lock()
        self.is_stopped = False

        self.events = LIBC.inotify_init()
        self.thread = threading.Thread(target=self.watch, daemon=True)
        self.thread.start()

    def stop(self):
        self.is_stopped = True
        self.thread.join()
        os.close(self.events)

    def away(self):
        """Returns a context in which the files stay in the inbox."""
        return self.working

    def at_next_file(self, action):
        """Calls `action` once, as soon as a file appears."""
        self.trap = action

    def watch(self):
        while not self.is_stopped:
            if select.select([self.events], [], [], 0.2)[0] and self.has_new_file() and self.trap:
                self.trap()
                self.trap = None
            self.take_all()

    def has_new_file(self):
        events = os.read(self.events, 1 << 16)
        while events:
            _, mask, _, length = EVENT.unpack_from(events)
            if not mask & IN_ISDIR and length > 0 and not events.startswith(b".", EVENT.size):
                return True
            events = events[EVENT.size + length :]
        return False

    def take_all(self):
        with self.working:
            for folder, folders, names in os.walk(self.inbox):
                LIBC.inotify_add_watch(self.events, os.fsencode(folder), IN_CREATE | IN_MOVED_TO)
                folders[:] = [name for name in folders if not name.startswith(".")]
                for name in names:
                    if not name.startswith("."):
                        self.take(Path(folder, name))

    def take(self, path):
        with contextlib.suppress(FileNotFoundError):
            came_ns = path.stat().st_ctime_ns
            path.rename(self.desk)
            self.taken.append(Taken(path, self.desk.read_bytes(), came_ns))
