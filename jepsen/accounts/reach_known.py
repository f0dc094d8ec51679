"""Steps that have leaked. A seed cannot keep them, because its steps depend on what the program refuses."""

UPLOADS = "--mount drop=/box --permission /=list --permission /box=upload"
RENAMES = "--permission /sent=list,download --permission /box=list,upload,rename"

KNOWN_LEAKS = {
    "places-and-names": [
        # An unknown placeholder gives two members one home, and a default home lies above it.
        "operator: group add staff --home-dir $F/partners/%u",
        "operator: user add ann --primary-group staff",
        "operator: user add bob --primary-group staff",
        "operator: user add partners",
        # A user's own home has no placeholders.
        "operator: user update ann --primary-group '' --home-dir $F/own/%username%",
        "operator: user update partners --home-dir $F/own/%username%",
        # A mount loses its subpath.
        "operator: folder add archive --mapped-path $F/archive",
        "operator: group add crew --mount archive/%username%=/team",
        "operator: user add cyd --role red --group crew --home-dir $F/first",
        "operator: user mount bob archive/bob=/share",
        "operator: user mount bob archive=/share",
        # Another tenant takes the name, with its automation and its part of a folder.
        "operator: automation add collect --on arrival --after 0s --user cyd --copy-to folder:archive",
        "blue: user add CYD",
        "operator: user remove cyd",
        "blue: user add cyd",
        "operator: automation update collect --min-size 1B",
        "operator: user update cyd --group crew",
        # A new tenant gets a former one's name, and reads the history.
        "operator: replace red",
    ],
    "drop-box": [
        "operator: folder add drop --mapped-path $F/drop",
        "operator: folder add sent --mapped-path $F/sent",
        f"operator: user add ann --role red --mount drop=/box --mount sent/ann=/sent:ro --permission /=list {RENAMES}",
        f"operator: user add bob --role blue {UPLOADS}",
        # A dry run of retention lists the other's files.
        "blue: user update bob --retention /box=1h",
        # A rename makes an automation copy them.
        "operator: automation add keep --on arrival --after 0s --path /box --copy-to folder:sent/%username%",
        "ann: rename /box /box",
        # The events of the operator's rule name them.
        "operator: user update bob --retention /box=1h",
        "blue: retention run bob",
        # The tenant opens the home, so that a rename can fetch them.
        f"red: user update ann --permission /=* {RENAMES}",
        "ann: rename /box /",
    ],
}
