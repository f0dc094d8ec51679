//! The columns of each list setting, and the conversions between its rows and its values.

use flotilla_api::ApiError;
use flotilla_api::human::patterns::spell_out;
use flotilla_api::human::rules::{display_access_times, display_retention, parse_access_times, parse_retention};
use flotilla_api::human::settings::{MEMBERSHIPS, membership};
use flotilla_auth::name::record_name;
use flotilla_model::{AccessTime, FilePatterns, Mount, RecordKind, Retention, Rule, Rules, UserSpec};

use super::rows::Cell::{Choice, Record, Text, Time};
use super::rows::{List, line};
use super::settings::Settings;

pub const ALL: [List; 5] = [GROUPS, MOUNTS, PATTERNS, RETENTION, ACCESS_TIMES];

/// The most entries of one kind that apply stores.
const MAX_ENTRIES: usize = 64;

const ACCESS: [&str; 2] = ["Writable", "Read only"];
const DENIED_FILES: [&str; 2] = ["Listed", "Hidden"];
const EMPTY_FOLDERS: [&str; 2] = ["Kept", "Deleted"];

pub const GROUPS: List = List {
    name: "groups",
    noun: "group",
    hint: "The primary group gives the home, the permissions of / and the limits that are empty here. \
           Secondary ones add folders and rules.",
    columns: &[("name", "Group", Record(RecordKind::Group)), ("type", "Kind", Choice(&MEMBERSHIPS))],
};

pub const MOUNTS: List = List {
    name: "virtual_folders",
    noun: "mount",
    hint: "The permissions apply in a mount too. Its files count in the folder's quota.",
    columns: &[
        ("name", "Folder", Record(RecordKind::Folder)),
        ("virtual_path", "Appears at", Text("Its name")),
        ("subpath", "Subfolder", Text("All of it")),
        ("read_only", "Access", Choice(&ACCESS)),
    ],
};

pub const PATTERNS: List = List {
    name: "file_patterns",
    noun: "pattern",
    hint: "Such as *.csv, *.xml. Case does not matter. The deepest row decides alone.",
    columns: &[
        ("path", "Folder", Text("/folder")),
        ("allowed", "Allowed", Text("All")),
        ("denied", "Denied", Text("None")),
        ("hides", "Denied are", Choice(&DENIED_FILES)),
    ],
};

pub const RETENTION: List = List {
    name: "retention",
    noun: "rule",
    hint: "Older files are deleted for good. Write 30d or 12h, or keep to exempt a subfolder.",
    columns: &[
        ("path", "Folder", Text("/folder")),
        ("age", "Delete after", Text("30d")),
        ("dirs", "Empty folders are", Choice(&EMPTY_FOLDERS)),
    ],
};

pub const ACCESS_TIMES: List = List {
    name: "access_time",
    noun: "period",
    hint: "Days such as mon-fri or sat,sun. Times are in UTC, or in rules.time_zone. No row means any time.",
    columns: &[("days", "Days", Text("mon-fri")), ("from", "From", Time), ("to", "To", Time)],
};

/// Returns the text of each list by its name.
pub fn texts(spec: &UserSpec) -> [(&'static str, String); 5] {
    let rules = &spec.rules;
    let period =
        |text: &String| text.split_once('=').map(|(days, hours)| format!("{days}\t{}", hours.replace('-', "\t")));
    let lists: [(_, Vec<String>); 5] = [
        (GROUPS, spec.groups.iter().map(|one| line(&[one.group.as_str(), membership(one.membership)])).collect()),
        (MOUNTS, rules.mounts.iter().map(mount_line).collect()),
        (PATTERNS, rules.file_patterns.iter().map(patterns_line).collect()),
        (RETENTION, rules.retention.iter().map(retention_line).collect()),
        (ACCESS_TIMES, display_access_times(&rules.access_times).iter().filter_map(period).collect()),
    ];
    lists.map(|(list, lines)| (list.name, lines.join("\n")))
}

pub fn groups(settings: &Settings) -> Vec<(String, u32)> {
    let number =
        |kind| MEMBERSHIPS.into_iter().zip(1..).find(|(known, _)| *known == kind).map_or(0, |(_, number)| number);
    settings.get(GROUPS.name).lines().map(cells).map(|[name, kind]| (name.to_owned(), number(kind))).collect()
}

pub fn rules(settings: &Settings, stored: &Rules) -> Result<[Rule; 4], ApiError> {
    let periods: Result<Vec<_>, _> = settings.get(ACCESS_TIMES.name).lines().map(cells).map(periods).collect();
    Ok([
        Rule::Mounts(parse(settings, MOUNTS.name, &stored.mounts, mount_line, mount)?),
        Rule::FilePatterns(parse(settings, PATTERNS.name, &stored.file_patterns, patterns_line, patterns)?),
        Rule::Retention(parse(settings, RETENTION.name, &stored.retention, retention_line, retention)?),
        Rule::AccessTimes(periods.map_err(|why| ApiError::field(ACCESS_TIMES.name, why))?.concat()),
    ])
}

/// Parses a list. A row that shows a stored value retains that exact value, with all that the form cannot show.
fn parse<T: Clone, const N: usize>(
    settings: &Settings,
    name: &str,
    stored: &[T],
    to_line: fn(&T) -> String,
    from_cells: fn([&str; N]) -> Result<T, String>,
) -> Result<Vec<T>, ApiError> {
    if settings.get(name).lines().count() > MAX_ENTRIES {
        return Err(ApiError::field(name, format_args!("more than {MAX_ENTRIES} entries")));
    }

    let stored = std::collections::BTreeMap::from_iter(stored.iter().map(|value| (to_line(value), value)));
    let row = |line: &str| stored.get(line).map_or_else(|| from_cells(cells(line)), |value| Ok(T::clone(value)));
    settings.get(name).lines().map(row).collect::<Result<_, _>>().map_err(|why| ApiError::field(name, why))
}

fn cells<const N: usize>(line: &str) -> [&str; N] {
    let mut cells = line.split('\t');
    std::array::from_fn(|_| cells.next().unwrap_or_default().trim())
}

fn mount_line(mount: &Mount) -> String {
    line(&[mount.folder.as_str(), &mount.virtual_path, &mount.subpath, ACCESS[usize::from(mount.read_only)]])
}

fn mount([folder, path, subpath, access]: [&str; 4]) -> Result<Mount, String> {
    if folder.is_empty() {
        return Err("a mount needs a folder".into());
    }
    let path = if path.is_empty() { &format!("/{folder}") } else { path };
    let folder = record_name(folder).map_err(|error| error.to_string())?;
    Ok(Mount { subpath: subpath.into(), read_only: access != ACCESS[0], ..Mount::new(folder, path) })
}

fn patterns_line(rule: &FilePatterns) -> String {
    let joined = |patterns: &[String]| Vec::from_iter(patterns.iter().map(|one| one.replace(',', "\\,"))).join(", ");
    line(&[rule.path.as_str(), &joined(&rule.allowed), &joined(&rule.denied), DENIED_FILES[usize::from(rule.hides)]])
}

fn patterns([path, allowed, denied, policy]: [&str; 4]) -> Result<FilePatterns, String> {
    let allowed = spell_out(allowed)?;
    let denied = spell_out(denied)?;
    let texts = |list: Vec<(bool, String)>| Vec::from_iter(list.into_iter().map(|(_, one)| one.replace("\\,", ",")));
    if allowed.iter().any(|(is_denied, _)| *is_denied) {
        return Err("a pattern with ! belongs under Denied, without the !".into());
    }
    Ok(FilePatterns {
        path: path.into(),
        allowed: texts(allowed),
        denied: texts(denied),
        hides: policy == DENIED_FILES[1],
    })
}

fn retention_line(rule: &Retention) -> String {
    let age = display_retention(&Retention { path: String::new(), hours: rule.hours, delete_empty_dirs: false });
    line(&[rule.path.as_str(), age.trim_start_matches('='), EMPTY_FOLDERS[usize::from(rule.delete_empty_dirs)]])
}

fn retention([path, age, folders]: [&str; 3]) -> Result<Retention, String> {
    let rule = parse_retention(&format!("={age}")).map_err(|_| format!("{age:?} is no age: write 30d, 12h or keep"))?;
    Ok(Retention { path: path.into(), delete_empty_dirs: folders == EMPTY_FOLDERS[1], ..rule })
}

fn periods([days, from, to]: [&str; 3]) -> Result<Vec<AccessTime>, &'static str> {
    parse_access_times(&format!("{days}={from}-{to}"))
        .map_err(|_| "write days such as mon-fri, and times such as 08:00")
}
