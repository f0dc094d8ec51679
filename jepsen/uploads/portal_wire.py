"""Sends steps as the portal's actions on a selection: an archive, a move or a removal."""

# mypy: disable-error-code="import-not-found, import-untyped"
import io
import zipfile
from base64 import urlsafe_b64encode
from pathlib import PurePosixPath
from typing import Any

import requests
from steps import Answer, Step
from support.portal_cluster import hidden_fields


class PortalWire:
    def __init__(self, browser: Any, root: str) -> None:
        self.browser = browser
        self.root = PurePosixPath(root or "/")
        self.csrf = dict(hidden_fields(browser.get("/account").text))["csrf"]

    def send(self, step: Step) -> Answer:
        try:
            return self.perform(step)
        except requests.HTTPError as refusal:
            return Answer(False, reason=str(refusal))
        except (requests.ConnectionError, requests.exceptions.ChunkedEncodingError):
            return Answer(False, reason="the response broke off")

    def perform(self, step: Step) -> Answer:
        path = self.root / step.name
        match step.verb:
            case "get":
                with zipfile.ZipFile(io.BytesIO(self.select(path, "zip").content)) as archive:
                    if path.name + "/" in archive.namelist():
                        return Answer(False, reason="it is a folder")
                    return Answer(value=archive.read(path.name))
            case "rename":
                self.select(path, "move", to=str((self.root / step.target).parent))
            case "remove":
                question = self.select(path, "remove").text
                if "<b>1 file</b>" not in question:
                    return Answer(False, reason="it is a folder")
                self.select(path, "remove", counted=dict(hidden_fields(question))["counted"])
            case _:
                raise ValueError(f"a selection has no {step.verb}")
        return Answer()

    def select(self, path: PurePosixPath, action: str, **fields: str) -> Any:
        entry = urlsafe_b64encode(path.name.encode()).decode().rstrip("=")
        form = {"csrf": self.csrf, "entry": entry, "with": action} | fields

        response = self.browser.post(f"/browse{path.parent}?do=selected", data=form, allow_redirects=False)
        if not response.ok:
            raise requests.HTTPError(response.headers["flotilla-error"])
        return response
