"""Writes the manual into one folder, for the book and the package: `pages.py PROGRAM FOLDER`.

The pages are those of docs/SUMMARY.md. Their links lead to the copies, and they name examples as the package has them.
"""

import re
import shutil
import subprocess
import sys
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
SUMMARY = REPOSITORY / "docs/SUMMARY.md"
LINK = re.compile(r"\[([^\[\]]*)\]\(([^):#]+)(#[^)]*)?\)")
SOURCE_PATH = re.compile(r"`((?:api|deploy|docs|jepsen|node|proto|raft|sql-import)/[^`]*)`")
# The examples that both archives hold, by their path in the repository.
EXAMPLES = {
    "deploy/debian/flotilla.toml": "flotilla.toml",
    "deploy/grafana/flotilla.json": "grafana-flotilla.json",
    "deploy/haproxy/ftp.cfg": "ftp.cfg",
    "deploy/haproxy/haproxy.cfg": "haproxy.cfg",
    "deploy/haproxy/portal.cfg": "portal.cfg",
    "deploy/nginx/portal.conf": "nginx-portal.conf",
    "deploy/prometheus/flotilla.rules.yml": "flotilla.rules.yml",
    "deploy/systemd/ftp-ports.conf": "ftp-ports.conf",
    "deploy/systemd/home.conf": "home.conf",
}


def copy_name(file: Path) -> str:
    """Returns a name that is unique in one folder, such as `jepsen-shares.md` for the README of jepsen/shares."""
    if file == REPOSITORY / "README.md":
        return "index.md"
    if file.name == "README.md":
        return "-".join(file.parent.relative_to(REPOSITORY).parts) + ".md"
    return file.name


def with_copied_links(page: Path, copied: set[Path]) -> str:
    def replace(link: re.Match[str]) -> str:
        text, path, anchor = link.groups("")
        target = (page.parent / path).resolve(strict=True)

        # mdBook shows the contents beside each page, and makes no page of them.
        if target == SUMMARY:
            return text
        if target in copied:
            return f"[{text}]({copy_name(target)}{anchor})"
        if target.suffix == ".md":
            sys.exit(f"{page} links to {path}, which docs/SUMMARY.md lacks")
        return f"{text} (`{target.relative_to(REPOSITORY)}`)"

    return LINK.sub(replace, page.read_text(encoding="utf-8"))


def installed_path(named: re.Match[str]) -> str:
    if named[1] in EXAMPLES:
        return f"`/usr/share/doc/flotilla/examples/{EXAMPLES[named[1]]}`"
    return f"{named[0]} (source tree)"


def main(program: Path, folder: Path) -> None:
    links = LINK.finditer(SUMMARY.read_text(encoding="utf-8"))
    pages = {SUMMARY} | {(SUMMARY.parent / link[2]).resolve() for link in links}
    pictures = {*SUMMARY.parent.glob("*.png"), *SUMMARY.parent.glob("*.svg")}

    (folder / "examples").mkdir(parents=True)
    for source, name in EXAMPLES.items():
        shutil.copyfile(REPOSITORY / source, folder / "examples" / name)
    for picture in pictures:
        shutil.copyfile(picture, folder / picture.name)

    for page in pages:
        text = with_copied_links(page, pages | pictures)

        # The pages outside docs/ are about the source tree anyway.
        if page.parent == SUMMARY.parent:
            text = SOURCE_PATH.sub(installed_path, text)
        (folder / copy_name(page)).write_text(text, encoding="utf-8")

    subprocess.run([program, "man", "--markdown", folder], check=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]))
