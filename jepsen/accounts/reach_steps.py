"""Draws random steps from a grammar. A step is an actor with a command line, or with a verb of `Partner`.

Few names and places make collisions likely. Each theme draws from a part of the grammar, so that its steps meet.
`$F` is the storage.
"""

import re

STEPS = 16
TENANTS = ["red", "blue"]
NAMES = ["ann", "bob", "cyd", "dan"]

WORDS = {
    "tenant": TENANTS,
    "role": ["", "--role red", "--role blue"],
    "group": ["staff", "crew"],
    "member": ["--primary-group <group>", "--group <group>"],
    "placeholder": ["%username%", "%u", "%USERNAME%", "{username}", "%role%", "%role%/%username%"],
    "home": ["$F/own/%username%", "$F/own/%username%", "<named home>", "<named home>"],
    "named home": ["$F/partners/<name>", "$F/<name>", "$F/<name>/sub", "$F/<top>"],
    "name": NAMES,
    "top": ["partners", "partners", "archive", "parts"],
    "part": ["archive", "archive", "archive/<name>", "archive/<self>", "parts"],
    "group part": ["archive/%username%", "archive/<placeholder>", "parts"],
    "ro": ["", "", ":ro"],
    "box": ["--mount drop=/box --mount archive/<self>=/sent:ro <box rights>"],
    "box rights": ["--permission /=<in home> --permission /sent=list,download --permission /box=<in box>"],
    "in home": ["list", "list", "list", "*"],
    "in box": ["upload", "list,upload,rename", "list,upload,rename"],
    "automation": ["automation add <new job> --on arrival --after 0s"],
    "filter": ["--user <user>", "--user <upper>", "--group <group>", "--role <tenant>"],
    "deliver": ["--copy-to", "--copy-to", "--move-to"],
    "target": ["folder:archive", "folder:archive/%username%", "folder:parts", "/done"],
    "mail": ["--digest 1m --mail user", "--digest 1m --mail <new job>@example.com"],
}

FOLDERS = [
    "operator: folder add archive --mapped-path $F/archive",
    "operator: folder add parts --mapped-path $F/parts/%username%",
    "operator: folder add drop --mapped-path $F/drop",
]

# A semicolon separates steps that concern one user.
USERS = [
    "<admin>: user remove <user>",
    "<admin>: user remove <user>; <tenant>: user add <user>",
    "<admin>: user remove <user>; operator: user add <user> <role> <member>",
    "<tenant>: user add <upper>",
    "operator: user add <free> <role> <member>",
    "operator: user update <user> --role <tenant>",
    "<user>: share /",
]
HOMES = [
    "operator: user add <free> <role> --home-dir <home>",
    "operator: user add <top> <role>",
    "<tenant>: user add <top>",
    "<tenant>: user add <free> --home-dir <home>",
    "<admin>: user update <user> --home-dir <home>",
    "<admin>: user update <user> --primary-group ''",
    "operator: user update <user> --primary-group '' --home-dir <home>",
    "operator: group update staff --home-dir $F/partners/<placeholder>",
]
MOUNTS = [
    "operator: user add <free> <role> --mount <part>=/share<ro>",
    "operator: user update <user> --mount <part>=/share<ro>",
    "<admin>: user mount <user> <part>=/share<ro>",
    "<admin>: user unmount <user> /share",
    "<admin>: user update <user> <member>",
    "operator: group update <group> --mount <group part>=/team<ro>",
    "operator: folder update parts --mapped-path <home>",
    "<user>: share /share",
]
AUTOMATIONS = [
    "operator: <automation> --user <user> <deliver> <target>",
    "operator: <automation> <filter> <deliver> <target>",
    "<admin>: <automation> --user <user> <mail>",
    "<tenant>: <automation> <filter> <deliver> <target>",
    "<tenant>: <automation> <mail>",
    "operator: automation update <job> --min-size 1B",
]
DROP_BOX = [
    "operator: user add <free> <role> <box>",
    "<admin>: user update <user> <box rights>",
    "<admin>: user update <user> --retention /box=1h",
    "<admin>: retention run <user>",
    "operator: <automation> --path /box --copy-to folder:archive/%username%",
    "<tenant>: <automation> --path /box <deliver> /done",
    "<tenant>: <automation> --path /box <mail>",
    "<user>: rename /box /box",
    "<user>: rename /box /box; <user>: rename /box /",
    "<user>: share /box",
]
RECORDS = [
    "operator: replace <tenant>",
    "operator: automation remove <job>",
    "operator: group remove crew; operator: group add crew --home-dir <home>",
    "operator: folder remove parts; operator: folder add parts --mapped-path <home>",
    "<admin>: user update <user> --retention /=1h",
]

GROUPS = [
    "operator: group add staff --home-dir $F/partners/%username%",
    "operator: group add crew --mount <group part>=/team",
]
MEMBER = "operator: user add <free> <role> --primary-group staff"
MOUNTER = "operator: user add <free> <role> --group crew --mount archive/<self>=/share"
OFFICE = "operator: user add office <role> --mount archive=/share:ro"
DROPPERS = [f"operator: user add <free> --role {tenant} <box>" for tenant in TENANTS]

# Each theme has its first steps, and those that it shuffles.
THEMES = {
    "homes": ([*GROUPS, MEMBER, MEMBER], USERS + HOMES),
    "mounts": ([*GROUPS, MOUNTER, MOUNTER], USERS + MOUNTS),
    "automations": ([*GROUPS, OFFICE, MEMBER], USERS + AUTOMATIONS),
    "drop-box": (DROPPERS, DROP_BOX),
    "all": ([*GROUPS, MEMBER, *DROPPERS], USERS + HOMES + MOUNTS + AUTOMATIONS + DROP_BOX + RECORDS),
}


def fill(template, random, world):
    """Expands a template into steps, with the world's present names. It gives none if a needed name is lacking."""
    present = sorted(world.partners)
    free = [name for name in NAMES if name not in present][:1]
    user = random.sample(present, min(1, len(present)))
    tenant = world.partners[user[0]].user.tenant if user else None
    job = f"job{len(world.steps)}"
    words = WORDS | {
        "user": user,
        "free": free,
        "self": free if "<free>" in template else user,
        "upper": [name.upper() for name in user],
        "admin": ["operator", tenant.name] if tenant else ["operator"],
        "job": sorted(world.judge.automations),
        "new job": [job],
    }

    while slot := re.search(r"<(.*?)>", template):
        if not words[slot[1]]:
            return []
        template = template.replace(slot[0], random.choice(words[slot[1]]), 1)
    return " ".join(template.split()).split("; ")


def draw(theme, random, world):
    """Yields the steps one by one, because each depends on the outcome of the earlier ones."""
    first, further = THEMES[theme]
    shuffled = []
    while len(shuffled) < STEPS:
        shuffled += random.sample(further, len(further))

    for template in FOLDERS + first + shuffled[:STEPS]:
        yield from fill(template, random, world)
