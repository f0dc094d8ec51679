#!/usr/bin/env python3
"""Times the console's list of users and its searches on a running node.

It changes nothing, apart from one login. For a private authority, set SSL_CERT_FILE.
"""

import argparse
import html
import re
import statistics
import sys
import time
import urllib.parse
import urllib.request
from pathlib import Path

BASE = "/web/admin"
TARGET_MS = 100
GO_ON = r'<a [^>]*id="go-on"[^>]*href="([^"]*)"'
FIRST_NAME = r'href="/web/admin/user\?name=([^"]*)"'


class Console:
    """A client that retains the login's cookie."""

    def __init__(self, origin: str) -> None:
        self.origin = origin.rstrip("/").removesuffix(BASE)
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())

    def request(self, target: str, form: dict[str, str] | None = None) -> str:
        """Gets a page or posts a form, and returns the HTML."""
        body = None if form is None else urllib.parse.urlencode(form).encode()
        request = urllib.request.Request(self.origin + target, body, {"Origin": self.origin})
        with self.opener.open(request, timeout=60) as response:
            if form is None and response.url != request.full_url:
                raise OSError("the login has ended")
            return str(response.read(), "utf-8")


def url(path: str, **query: str) -> str:
    return f"{BASE}{path}?{urllib.parse.urlencode(query)}".rstrip("?")


def extract(pattern: str, page: str) -> str:
    """Returns the unescaped first group of the first match, or an empty string."""
    match = re.search(pattern, page)
    return html.unescape(match[1]) if match else ""


def cases(last: str) -> list[tuple[str, str, bool]]:
    """Returns each search's label and address, and whether it finds a user. `last` is the name that sorts last."""

    def quote(text: str) -> str:
        return '"' + text.replace('"', '""') + '"'

    start, part = quote(last[: len(last) // 2 + 1]), quote(last[len(last) // 2 :])
    return [
        ("first page", url("/users"), True),
        ("prefix, with *", url("/users", q=f"{start}*"), True),
        ("prefix, without *", url("/users", q=start), True),
        ("prefix, in the top bar", url("/search", q=start), True),
        ("part of the last name", url("/users", q=part), True),
        ("no match, to the end", url("/users", q="no/such/user"), False),
        ("quota filter, to the end", url("/users", q="quota<0"), False),
        *((f"sorted by {key}", url("/users", sort=key), True) for key in ["-name", "-quota", "expires", "-login"]),
    ]


def search(console: Console, target: str, expects_user: bool) -> list[float]:
    """Follows "Go on" until a user shows or the search ends. Returns each request's time in milliseconds."""
    times: list[float] = []
    has_user = False
    while target and not has_user:
        start = time.perf_counter()
        page = console.request(target)
        times.append((time.perf_counter() - start) * 1000)
        target, has_user = extract(GO_ON, page), bool(extract(FIRST_NAME, page))
    if has_user != expects_user or not (has_user or "No match" in page):
        sys.exit("a search gave an unexpected result")
    return times


def report(console: Console, rounds: int) -> None:
    page = console.request(url("/users", sort="-name"))
    last = urllib.parse.unquote_plus(extract(FIRST_NAME, page))
    if not last:
        sys.exit("this admin sees no users")
    print(f"== console: {extract(r'>([0-9,]+ users?)<', page)}, {rounds} rounds, times in ms")
    print(f"{'':26}{'median':>9}{'slowest':>9}{'requests':>9}{'in all':>9}")
    for label, target, expects_user in cases(last):
        runs = [search(console, target, expects_user) for _ in range(rounds)]
        times = [ms for run in runs for ms in run]
        median, whole = statistics.median(times), statistics.median(sum(run) for run in runs)
        note = f"  over {TARGET_MS} ms" if median >= TARGET_MS else ""
        print(f"{label:26}{median:9.1f}{max(times):9.1f}{len(times) / rounds:9.1f}{whole:9.1f}{note}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("origin", help="the node's admin address, such as http://127.0.0.1:8080")
    parser.add_argument("password_file", type=Path, help="a file with the admin's password")
    parser.add_argument("--admin", default="admin", help="the admin's name (default: admin)")
    parser.add_argument("--rounds", type=int, default=11, help="how often each search runs (default: 11)")
    arguments = parser.parse_args()
    if arguments.rounds < 1:
        parser.error("--rounds must be at least 1")
    console = Console(arguments.origin)
    password = arguments.password_file.read_text(encoding="utf-8").rstrip("\r\n")
    page = console.request(url("/login"), {"username": arguments.admin, "password": password, "next": url("/users")})
    try:
        report(console, arguments.rounds)
    finally:
        console.request(url("/logout"), {"csrf": extract(r'name="csrf" value="([^"]*)"', page)})


if __name__ == "__main__":
    try:
        main()
    except (OSError, ValueError) as error:
        sys.exit(f"time-console: {error}")
