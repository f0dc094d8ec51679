"""Decides who may get a planted file's name or content. It knows what admins were told, and no code of the product."""

import re
import uuid
from dataclasses import dataclass, field
from pathlib import PurePosixPath

TOKEN = re.compile(r"(name|content)-([0-9a-f]{12})")


@dataclass(eq=False)
class Party:
    """A tenant, a mailbox or a user. A later party of the same name is another object."""

    name: str
    allowed: set = field(default_factory=set)


@dataclass(frozen=True)
class View:
    """A home or a mount. The user sees it at `path`, and it lies at `place` in the storage."""

    path: PurePosixPath
    place: PurePosixPath
    folder: str | None
    permissions: frozenset
    # The reports and events of retention name files, whatever the permissions are.
    has_retention: bool

    def allows(self, *permissions):
        return "*" in self.permissions or self.permissions.issuperset(permissions)


@dataclass(eq=False)
class User(Party):
    tenant: Party | None = None
    groups: frozenset = frozenset()
    views: tuple = ()
    # Maps each place that the user has had, or that has got its files by an automation, to its last tenant there.
    places: dict = field(default_factory=dict)

    def place_of(self, path):
        view = max((view for view in self.views if path.is_relative_to(view.path)), key=lambda view: view.path)
        return view.place / path.relative_to(view.path)

    def is_at(self, place):
        return any(overlap(view.place, place) for view in self.views)

    def parts_in(self, view):
        """Returns what the permissions give of the files in a view. A rename can take a file to another view."""
        can_take = view.allows("rename") and any(other.allows("rename", "download") for other in self.views)
        if view.allows("download") or can_take:
            return {"name", "content"}
        return {"name"} if view.allows("list") or view.has_retention else set()


@dataclass
class Automation:
    """What an automation meant when it was stored. `users` is None if it named none."""

    tenant: Party | None
    users: list | None
    group: str | None
    role: Party | None
    path: PurePosixPath
    target: str | None
    mailbox: Party | None

    def selects(self, user):
        return (
            (self.users is None or user in self.users)
            and self.group in {None, *user.groups}
            and {self.tenant, self.role} <= {None, user.tenant}
        )


@dataclass(eq=False)
class File:
    owner: User
    origin: PurePosixPath
    key: str = field(default_factory=lambda: uuid.uuid4().hex[:12])
    # Each user who has rightly put the file somewhere, with that place.
    holders: set = field(default_factory=set)
    # Each virtual folder and place to which an automation was to bring it, with the user who must not get it so.
    deliveries: set = field(default_factory=set)


def overlap(one, other):
    return one.is_relative_to(other) or other.is_relative_to(one)


def mentions(text, name):
    """Returns whether the text has a name, other than as a part of a path."""
    return re.search(rf"(?<![\w/:-]){re.escape(name)}(?![\w/-])", text) is not None


def names(warning, user, place):
    """Returns whether a warning about a place names the user. A path may stand for a user who is not there now."""
    if mentions(warning, user.name) or re.search(r"and \d+ more", warning):
        return True
    if user.is_at(place):
        return False

    paths = map(PurePosixPath, re.findall(r"files[/:]([^\s,;]+)", warning))
    return any(path == place or (path in user.places and overlap(path, place)) for path in paths)


def expand(path, user):
    role = user.tenant.name if user.tenant else "%role%"
    return PurePosixPath(path.replace("%username%", user.name).replace("%role%", role))


class Judge:
    def __init__(self):
        # Removed users stay, without views.
        self.users = []
        self.files = {}
        self.automations = {}
        self.folders = {}
        # Maps a reader, a holder and a place to the parts that the reader may get of the holder's files there.
        self.grants = {}
        # Each tenant, holder and home whose leftover files the operator has given to a user of that tenant.
        self.given_homes = set()

    def overlaps(self):
        for reader in self.users:
            for view in reader.views:
                for holder in self.users:
                    if holder is not reader and any(overlap(view.place, place) for place in holder.places):
                        yield reader, holder, view

    def grant(self, reader, holder, view):
        self.grants.setdefault((reader, holder, view.place), set()).update(reader.parts_in(view))

    def can_give(self, tenant, holder, place):
        """Returns whether the holder's files at a place are the tenant's, or were given to one of its users."""
        # docs/tenants.md lets a tenant take its former home back, with the files.
        if (tenant, holder, place) in self.given_homes and not holder.is_at(place):
            return True

        for (reader, giver, above), parts in self.grants.items():
            if reader.tenant is tenant and giver is holder and place.is_relative_to(above) and "content" in parts:
                return True
        return any(owner is tenant and overlap(held, place) for held, owner in holder.places.items())

    def note_change(self, tenant, subject, changed, warnings):
        """Grants what a change has given knowingly.

        `tenant` is None for the operator. `subject` is the user whom the command names, and `changed` has the users
        with new settings. `warnings` has one text for the dry run and one for the change.
        """
        standing = {(reader, holder, view.place) for reader, holder, view in self.overlaps()}
        self.grants = {key: parts for key, parts in self.grants.items() if key in standing}

        for reader, holder, view in self.overlaps():
            # No warning gives a tenant the files of another role.
            if tenant and not self.can_give(tenant, holder, view.place):
                continue

            concerned = {reader, holder} - {subject}
            if tenant and reader.tenant is not tenant:
                # A tenant must not learn the names of outsiders.
                concerned.discard(reader)

            is_warned = all(text and all(names(text, user, view.place) for user in concerned) for text in warnings)
            has_new_permissions = reader in changed and self.grants.get((reader, holder, view.place))
            # docs/tenants.md always allows a new home inside that of a user without a role.
            is_back_office = tenant and holder in changed and not reader.tenant
            if is_warned or has_new_permissions or is_back_office:
                self.grant(reader, holder, view)
            if is_warned and not tenant and not view.folder and not holder.is_at(view.place):
                self.given_homes.add((reader.tenant, holder, view.place))

    def note_arrival(self, file, user, folder):
        """Records an upload or a rename into a folder of the user's view, and what the automations may then do."""
        self.files[file.key] = file
        may_read = user is file.owner or (file, "content") in user.allowed
        if may_read:
            file.holders.add((user, user.place_of(folder)))

        for automation in self.automations.values():
            if not automation.selects(user) or not folder.is_relative_to(automation.path):
                continue
            if automation.mailbox:
                automation.mailbox.allowed.add((file, "name"))
            if automation.target:
                self.deliver(file, user, f"{automation.target}/{folder.relative_to(automation.path)}", may_read)

    def deliver(self, file, user, target, may_read):
        folder = None
        if target.startswith("folder:"):
            folder, _, below = target.removeprefix("folder:").partition("/")
            place = expand(f"{self.folders[folder]}/{below}", user)
        else:
            place = user.place_of(expand(target, user))

        holder = user if may_read else file.owner
        holder.places[place] = holder.tenant
        if may_read:
            file.holders.add((user, place))

        barred = None if may_read else user
        if folder:
            file.deliveries.add((folder, place, barred))
        for reader in self.users:
            for view in reader.views:
                if reader is not barred and place.is_relative_to(view.place):
                    reader.allowed.update((file, part) for part in reader.parts_in(view))

    def parts_for(self, user, file):
        for holder, place in file.holders:
            if holder is user:
                yield from ["name", "content"]
            for above in [place, *place.parents]:
                yield from self.grants.get((user, holder, above), [])

        # An admin who mounts an automation's target knows what it holds, unless the user's name picks the part.
        for folder, place, barred in file.deliveries:
            for view in user.views:
                is_chosen = view.folder == folder and user.name not in view.place.parts
                if is_chosen and user is not barred and place.is_relative_to(view.place):
                    yield from user.parts_in(view)

    def update_allowed(self):
        """Extends what each party may get. A tenant may get what its users may, because it sets their passwords."""
        for user in self.users:
            if user.views:
                user.allowed.update((file, part) for file in self.files.values() for part in self.parts_for(user, file))
            if user.views and user.tenant:
                user.tenant.allowed |= user.allowed

    def leaks(self, party, text):
        """Yields each file and part in the text that the party may not get. A leak's consequences are not reported."""
        for part, key in TOKEN.findall(text):
            file = self.files[key]
            if (file, part) in party.allowed:
                continue
            yield file, part

            party.allowed.add((file, part))
            for reader, holder, view in self.overlaps():
                if reader is party and holder is file.owner and file.origin.is_relative_to(view.place):
                    self.grant(reader, holder, view)
            self.update_allowed()
