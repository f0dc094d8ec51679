"""Runs sequences on real nodes, many at once, and records what happens. It checks nothing."""

# mypy: disable-error-code="import-not-found, import-untyped"
import socket
import string
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import Any

import paramiko
import requests
from ftp_wire import FtpWire
from homes import Home
from portal_wire import PortalWire
from sftp_wire import SftpWire
from steps import KILLED_NODE, NEXT, NODES, PORTAL, Answer, Case, Event, Step, is_ftp, user_of
from support.portal_cluster import Browser
from support.processes import soon
from support.servers import ok

# A node keeps an upload that has run for a second. No verdict depends on whether it did.
PAUSE_SECONDS = 1.4
THREADS = 24
# Each write of a run needs its own letter. The accented ones serve long runs.
LETTERS = string.ascii_letters.encode() + bytes(range(0xC0, 0x100))


def run_all(cluster: Any, bucket: Any, cases: list[Case]) -> list[list[Event]]:
    """Returns each case's events. One death of the node serves all sequences that wait for it."""
    with ThreadPoolExecutor(THREADS) as pool:
        runs = list(pool.map(lambda case: Run(Home(cluster, bucket, case)), cases))
        scripts = [run.play() for run in runs]
        while sum(pool.map(lambda script: next(script, False), scripts)):
            cluster.restart(KILLED_NODE)
    return [run.events for run in runs]


@dataclass
class Handle:
    position: int
    # The verbs that the client still sends after a refusal, or None before one.
    last_verbs: list[str] | None = None


class Session:
    """A client, which follows the sizes that it gets and gives an upload up at its first refusal."""

    def __init__(self, home: Home, label: str) -> None:
        self.sizes: dict[str, int] = {}
        self.handles: dict[str, Handle] = {}
        self.wire: FtpWire | PortalWire | SftpWire
        self.cut: Callable[[], None]
        cluster, node, user = home.cluster, NODES[label], home.users[user_of(label)]

        if is_ftp(label):
            self.wire = FtpWire(cluster.listeners[node]["required"].log_in(user), home.root)
            self.cut = self.wire.cut
            return

        if label == PORTAL:
            browser = Browser(cluster, node)
            ok(browser.log_in(user))
            self.wire = PortalWire(browser, home.root)
            self.cut = browser.close
            return

        line = socket.create_connection(("127.0.0.1", cluster.ports[node]))
        line.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        transport = paramiko.Transport(line)
        # With paramiko's banner, a node would end the channel in place of refusing a CLOSE.
        transport.local_version = "SSH-2.0-tests"
        transport.connect(username=user, pkey=paramiko.PKey.from_path(cluster.key))
        channel = transport.open_session()
        channel.settimeout(90)
        channel.invoke_subsystem("sftp")
        self.wire = SftpWire(channel.sendall, channel.makefile("rb").read, home.root)
        self.cut = transport.close

    def complete(self, step: Step) -> Step | None:
        """Fills in a step's offsets. Returns None if no client would send it now."""
        if step.handle and step.verb != "open":
            handle = self.handles.get(step.handle)
            if not handle or (handle.last_verbs and step.verb not in handle.last_verbs):
                return None
            offset, size = (handle.position if value == NEXT else value for value in [step.offset, step.size])
            return replace(step, offset=offset, size=size)

        if self.handles and (is_ftp(step.session) or step.flags == "read"):
            return None
        if is_ftp(step.session) and step.flags == "write":
            offset = self.sizes.get(step.name, 0)
            return replace(step, offset=offset) if offset else replace(step, flags="write,creat,trunc")
        return step

    def send(self, step: Step) -> Answer:
        answer = self.wire.send(step)
        size = answer.value if isinstance(answer.value, int) else 0

        match step.verb:
            case "stat" | "lstat":
                self.sizes[step.name] = size
            case "open" if answer.ok:
                self.handles[step.handle] = Handle(0 if "trunc" in step.flags else self.sizes.get(step.name, 0))
            case "close":
                del self.handles[step.handle]
            case "write" if not answer.ok:
                # A real client has sent its next changes before it reads the refusal.
                self.handles[step.handle].last_verbs = ["write", "ftruncate", "close"]
                self.handles[step.handle].position = step.offset + step.size
            case "ftruncate" | "fsync" if not answer.ok:
                self.handles[step.handle].last_verbs = ["close"]
            case "write":
                self.handles[step.handle].position = step.offset + step.size
            case "fstat":
                self.handles[step.handle].position = size
        return answer


class Run:
    def __init__(self, home: Home) -> None:
        self.home = home
        self.sessions: dict[str, Session] = {}
        self.events: list[Event] = []
        self.letters = iter(LETTERS)

    def play(self) -> Iterator[bool]:
        """Runs the steps, and yields wherever the node is to be killed."""
        try:
            for number, step in enumerate(self.home.case.steps):
                if step.cut_sessions():
                    yield from self.cut(step, number)
                elif step.verb == "calm":
                    yield from self.calm(step, number)
                elif step.verb == "pause":
                    time.sleep(PAUSE_SECONDS)
                else:
                    self.request(step, number)
        finally:
            for session in self.sessions.values():
                session.cut()

    def request(self, planned: Step, number: int) -> None:
        if planned.session not in self.sessions:
            self.sessions[planned.session] = Session(self.home, planned.session)
        session = self.sessions[planned.session]

        if step := session.complete(planned):
            if step.verb == "write":
                step = replace(step, letter=bytes([next(self.letters)]))
            self.events.append(Event(step, session.send(step), self.home.stored(), number=number))

    def cut(self, step: Step, number: int) -> Iterator[bool]:
        victims = [self.sessions.pop(label) for label in step.cut_sessions() if label in self.sessions]
        for session in victims:
            if isinstance(session.wire, FtpWire):
                session.wire.flush()

        user = self.home.users[user_of(step.session)]
        running: tuple[str, ...] = ()
        if step.verb.startswith("late-"):
            time.sleep(PAUSE_SECONDS)
            running = tuple(name for name, _ in self.parts(user))
        if step.verb.endswith("kill"):
            yield True

        for session in victims:
            session.cut()
        soon(lambda: self.count_sessions() <= len(self.sessions.keys() - {PORTAL}))

        parts = self.parts(user)
        self.events.append(Event(step, Answer(), self.home.stored(), parts, number, running))

    def calm(self, step: Step, number: int) -> Iterator[bool]:
        """Ends all faults: no upload stays open, and the quota has room."""
        for label in [label for label, session in self.sessions.items() if session.handles]:
            yield from self.cut(Step(label, "cut"), number)

        self.home.raise_quota()
        self.events.append(Event(step, Answer(), self.home.stored(), number=number))

    def count_sessions(self) -> int:
        """Leaves out the portal's sessions, which come and go with its requests."""
        sessions = [one for one in self.home.cluster.get("connections") if one["protocol"] != "HTTP"]
        return sum(one["username"] in self.home.users.values() for one in sessions)

    def parts(self, user: str) -> tuple[tuple[str, int], ...]:
        """Asks every node, so that none of them lags behind the cut."""
        cluster = self.home.cluster
        headers = {"authorization": f"Bearer {cluster.token}"}
        for admin in cluster.admins:
            page = ok(requests.get(f"{admin}/api/v2/uploads?username={user}", headers=headers)).json()
        return tuple((upload["name"], int(upload["kept_size"])) for upload in page)
