//! Words an event rule as the command that adds the same automation, or says why there is none.
//!
//! A command quotes paths and addresses, but no URL, program or template, because those may hold secrets.

use serde_json::Value;

use crate::json::{entries, number, text};

const FILE_EVENT: u64 = 1;
const CALLS: [u64; 2] = [1, 2];
const MAIL: u64 = 3;
const FILE_ACTION: u64 = 9;
pub(crate) const EXPIRY_CHECK: u64 = 12;
const PROGRAM: u64 = 2;
const DELETE_FILES: u64 = 2;

type Words = Vec<String>;

/// Returns whether an automation can stand for this kind of action.
pub(crate) fn covers(kind: u64) -> bool {
    CALLS.contains(&kind) || [MAIL, FILE_ACTION, EXPIRY_CHECK].contains(&kind)
}

/// Returns one command for each trigger. `actions` are the rule's steps, in order.
pub(crate) fn commands(rule: &Value, actions: &[&Value]) -> Result<Vec<String>, &'static str> {
    let (options, triggers) = (&rule["conditions"]["options"], triggers(rule, actions)?);
    let filter = filter(options, triggers == ["arrival"])?;
    let steps = steps(actions)?;
    if steps.iter().any(|word| word.ends_with("-to")) && triggers != ["arrival"] {
        return Err("only an upload can be copied or moved");
    }
    let command = |trigger: &&str| {
        let suffix = if triggers.len() > 1 { format!("-{trigger}") } else { String::new() };
        let days = if *trigger == "expiry" { " --days 14" } else { "" };
        let rest = Vec::from_iter(filter.iter().chain(&steps).map(|word| quoted(word))).join(" ");
        format!(
            "flotilla automation add {} --on {trigger}{days} {rest}",
            quoted(&(plain_name(text(&rule["name"])) + &suffix))
        )
    };
    Ok(triggers.iter().map(command).collect())
}

/// Returns what the commands do otherwise than the rule.
pub(crate) fn differences(commands: &[String], actions: &[&Value]) -> Vec<&'static str> {
    let has = |option: &str| commands.iter().any(|command| command.contains(option));
    let delivers = has(" --copy-to ") || has(" --move-to ");
    let has_arguments = |action: &&Value| {
        let program = &action["options"]["cmd_config"];
        let is_set = |field: &str| !entries(&program[field]).is_empty();
        number(&action["type"]) == PROGRAM && (is_set("args") || is_set("env_vars"))
    };

    let all = [
        (has(" --on arrival"), "it fires 5 s after an upload, and also after a rename to a matching name"),
        (has(" --on arrival"), "temporary names and folders, such as *.filepart and .*, do not fire it"),
        (has(" --on download"), "only a download to the file's end fires it"),
        (has(" --on expiry"), "it tells once, 14 days before a user expires, and not at each check afterwards"),
        (has(" --name "), "names match in any letter case"),
        (delivers, "nothing is overwritten: a taken name gets a number, and the old file keeps the name"),
        (delivers, "the file keeps its folders below --path, and SFTPGo puts it directly into the target"),
        (has(" --move-to "), "a file that the user renames outside the target is moved too"),
        (has(" --mail "), "mails are digests in fixed words, at most one in 5 minutes"),
        (
            has(" --call "),
            "--call needs a [[receiver]] of that name, which gets the fields of a hook call and no template",
        ),
        (has(" --on failure "), "it fires for each failed upload, whatever the cause"),
        (actions.iter().any(has_arguments), "the program gets neither its arguments nor its variables"),
    ];
    all.into_iter().filter_map(|(applies, difference)| applies.then_some(difference)).collect()
}

fn triggers(rule: &Value, actions: &[&Value]) -> Result<Vec<&'static str>, &'static str> {
    if actions.iter().any(|action| number(&action["type"]) == EXPIRY_CHECK) {
        return Ok(vec!["expiry"]);
    }
    if number(&rule["trigger"]) != FILE_EVENT {
        return Err("no automation has its trigger");
    }
    let statuses = entries(&rule["conditions"]["options"]["event_statuses"]);
    let (on_success, on_failure) =
        (statuses.is_empty() || statuses.contains(&1.into()), statuses.iter().any(|it| *it != 1));
    let events = entries(&rule["conditions"]["fs_events"]);
    let of_event = |event: &Value| match text(event) {
        "upload" => Ok([on_success.then_some("arrival"), on_failure.then_some("failure")]),
        "rename" if events.contains(&"upload".into()) => Ok([None, None]),
        "download" if !on_failure => Ok([Some("download"), None]),
        "delete" if !on_failure => Ok([Some("delete"), None]),
        _ => Err("no automation has one of its events"),
    };
    let all = events.iter().map(of_event).collect::<Result<Vec<_>, _>>()?;
    Some(Vec::from_iter(all.into_iter().flatten().flatten())).filter(|all| !all.is_empty()).ok_or("it has no event")
}

fn filter(options: &Value, is_arrival: bool) -> Result<Words, &'static str> {
    if !entries(&options["protocols"]).is_empty() || number(&options["max_size"]) > 0 {
        return Err("an automation filters by no protocol and no largest size");
    }
    let patterns = |field: &str| {
        let all =
            entries(&options[field]).iter().map(|one| (one["inverse_match"] != true).then(|| text(&one["pattern"])));
        all.collect::<Option<Vec<_>>>().ok_or("it has an inverse pattern")
    };
    let mut words = Words::new();
    for (field, option) in [("names", "--user"), ("group_names", "--group"), ("role_names", "--role")] {
        let names = patterns(field)?;
        if names.iter().any(|name| has_wildcard(name)) || option == "--role" && names.len() > 1 {
            return Err("it selects users by a pattern or by several roles: put them into a group");
        }
        words.extend(names.into_iter().flat_map(|name| [option.into(), name.into()]));
    }

    let exclusions = excluded_names(entries(&options["fs_paths"]), is_arrival)?;
    let wanted = if exclusions.is_some() { Vec::new() } else { patterns("fs_paths")? };
    words.extend(exclusions.into_iter().flatten().flat_map(|name| ["--name".into(), format!("!{name}")]));

    let paths = wanted.into_iter().map(split_path).collect::<Option<Vec<_>>>();
    let paths = paths.filter(|all| all.iter().all(|path| path.0 == all[0].0));
    let paths = paths.ok_or("its paths are not patterns such as /in/**/*.csv in one folder with its subfolders")?;
    words.extend(
        paths.first().filter(|path| !path.0.is_empty()).into_iter().flat_map(|path| ["--path".into(), path.0.into()]),
    );
    words.extend(paths.iter().flat_map(|path| ["--name".into(), path.1.into()]));
    if let size @ 1.. = number(&options["min_size"]) {
        words.extend(["--min-size".into(), size.to_string()]);
    }
    Ok(words)
}

/// Returns the names that a list of only inverse patterns excludes, or `None` for any other list.
fn excluded_names(patterns: &[Value], is_arrival: bool) -> Result<Option<Vec<&str>>, &'static str> {
    if patterns.is_empty() || patterns.iter().any(|one| one["inverse_match"] != true) {
        return Ok(None);
    }

    let mut names = Vec::new();
    for pattern in patterns.iter().map(|one| text(&one["pattern"])) {
        let name = pattern.rsplit('/').next().unwrap_or_default();
        if is_arrival && flotilla_model::is_temporary(name) {
            continue;
        }

        let everywhere = pattern.trim_start_matches('/').strip_prefix("**/").filter(|name| !name.contains(['/', '{']));
        names.push(everywhere.ok_or("it has an inverse pattern other than /**/NAME")?);
    }
    Ok(Some(names))
}

fn has_wildcard(text: &str) -> bool {
    text.contains(['*', '?', '[', '{', '\\'])
}

/// Splits `/in/**/*.csv` or `/in/**` into a folder and a pattern for names. One without `**` excludes subfolders.
fn split_path(pattern: &str) -> Option<(&str, &str)> {
    let (folder, name) = pattern.split_once("/**")?;
    let name = if name.is_empty() { "*" } else { name.strip_prefix('/')? };
    (!has_wildcard(folder) && !name.contains(['/', '{']) && !name.starts_with('!')).then_some((folder, name))
}

fn steps(actions: &[&Value]) -> Result<Words, &'static str> {
    let mut words = Words::new();
    for action in actions {
        let (kind, options) = (number(&action["type"]), &action["options"]);
        let has = |option: &str| words.iter().any(|word| word == option);
        match kind {
            EXPIRY_CHECK => {}
            MAIL => words.extend(recipients(&options["email_config"])?),
            FILE_ACTION if has("--mail") || has("--call") || has("--move-to") => {
                return Err("a copy or move follows a later step");
            }
            FILE_ACTION if has("--copy-to") && deletes_file(&options["fs_config"]) => {
                for word in words.iter_mut().filter(|word| *word == "--copy-to") {
                    *word = "--move-to".into();
                }
            }
            FILE_ACTION => {
                let step = file_step(&options["fs_config"]).filter(|step| !has(&step[0]));
                words.extend(
                    step.ok_or("its file action is no single rename or copy of the event's file into a folder")?,
                );
            }
            _ if !CALLS.contains(&kind) => return Err("an automation lacks one of its actions"),
            _ if has("--call") => return Err("an automation calls only one receiver"),
            _ if entries(&options["http_config"]["parts"]).iter().any(|part| !text(&part["filepath"]).is_empty()) => {
                return Err("an automation sends no attachments");
            }
            _ => words.extend(["--call".into(), plain_name(text(&action["name"]))]),
        }
    }
    if words.is_empty() { Err("it notifies nobody") } else { Ok(words) }
}

fn recipients(mail: &Value) -> Result<Words, &'static str> {
    if !entries(&mail["attachments"]).is_empty() {
        return Err("an automation sends no attachments");
    }
    let of = |address: &Value| match text(address).replace("{{.", "{{").as_str() {
        "{{Email}}" => Ok(["--mail".to_owned(), "user".to_owned()]),
        address if address.contains("{{") => Err("a recipient has a placeholder"),
        address => Ok(["--mail".to_owned(), address.to_owned()]),
    };
    Ok(entries(&mail["recipients"])
        .iter()
        .chain(entries(&mail["bcc"]))
        .map(of)
        .collect::<Result<Vec<_>, _>>()?
        .concat())
}

/// Returns whether a file action removes the event's file, and nothing else.
fn deletes_file(config: &Value) -> bool {
    let is_own = |path: &Value| plain_template(text(path)) == "{{VirtualPath}}";
    number(&config["type"]) == DELETE_FILES && matches!(entries(&config["deletes"]), [path] if is_own(path))
}

/// Brings the spellings of a path's placeholders into one form.
fn plain_template(path: &str) -> String {
    path.replace("{{.", "{{").replace("/{{Virtual", "{{Virtual")
}

fn file_step(config: &Value) -> Option<[String; 2]> {
    let (option, pairs) = match number(&config["type"]) {
        1 => ("--move-to", entries(&config["renames"])),
        6 => ("--copy-to", entries(&config["copy"])),
        _ => return None,
    };
    let [pair] = pairs else { return None };
    let [from, to] = ["key", "value"].map(|field| plain_template(text(&pair[field])));
    let folder =
        to.strip_suffix("/{{ObjectName}}").or_else(|| to.strip_suffix('/').filter(|_| option == "--copy-to"))?;
    let folder = Some(folder).filter(|folder| !folder.contains('%'))?.replace("{{Name}}", "%username%");
    (from == "{{VirtualPath}}" && folder.starts_with('/') && !folder.contains("{{")).then(|| [option.into(), folder])
}

fn plain_name(name: &str) -> String {
    name.replace(|c: char| !c.is_alphanumeric() && !"._".contains(c), "-").trim_start_matches('-').to_owned()
}

fn quoted(word: &str) -> String {
    let is_plain = !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_./@%".contains(c));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn converted(events: &[&str], options: Value, actions: &[Value]) -> Result<String, &'static str> {
        let rule = json!({"name": "new orders", "trigger": 1, "conditions": {"fs_events": events, "options": options}});
        commands(&rule, &Vec::from_iter(actions)).map(|all| all.join("\n"))
    }

    #[test]
    fn a_rule_becomes_a_command_without_its_secrets_or_is_refused_with_the_reason() {
        let rename = json!({"key": "/{{.VirtualPath}}", "value": "/done/{{.Name}}/{{.ObjectName}}"});
        let moves = json!({"type": 9, "options": {"fs_config": {"type": 1, "renames": [rename]}}});
        let call = json!({"type": 1, "name": "erp", "options": {"http_config": {"endpoint": "https://secret"}}});
        let mail = |config: Value| json!({"type": 3, "options": {"email_config": config}});
        let options = json!({"group_names": [{"pattern": "edi"}], "fs_paths": [{"pattern": "/it's/**/*.csv"}]});
        let steps = [moves.clone(), call.clone(), mail(json!({"recipients": ["{{Email}}"], "bcc": ["a@example.com"]}))];
        assert_eq!(
            converted(&["upload"], options, &steps).unwrap(),
            "flotilla automation add new-orders --on arrival --group edi --path '/it'\\''s' --name '*.csv' \
             --move-to /done/%username% --call erp --mail user --mail a@example.com"
        );
        let both = converted(&["download", "delete"], json!({}), std::slice::from_ref(&call)).unwrap();
        assert!(both.contains("new-orders-download --on download --call erp\n") && both.contains("--on delete"));

        let copy = json!({"type": 6, "copy": [{"key": "{{VirtualPath}}", "value": "/cur/"}]});
        let delete = json!({"type": 2, "deletes": ["/{{.VirtualPath}}"]});
        let steps = [copy, delete].map(|config| json!({"type": 9, "options": {"fs_config": config}}));
        let not = |pattern| json!({"pattern": pattern, "inverse_match": true});
        let options = json!({"fs_paths": [not("/*.filepart"), not("/**/*.log")]});
        let command = converted(&["upload", "rename"], options, &steps).unwrap();
        assert_eq!(command, "flotilla automation add new-orders --on arrival --name '!*.log' --move-to /cur");
        assert!(differences(&[command], &[]).concat().contains("nothing is overwritten"));

        for (events, options, action, reason) in [
            ("rename", json!({}), &call, "one of its events"),
            ("mkdir", json!({}), &call, "one of its events"),
            ("download", json!({}), &moves, "only an upload"),
            ("upload", json!({"protocols": ["FTP"]}), &call, "protocol"),
            ("upload", json!({"names": [{"pattern": "a*"}]}), &call, "by a pattern"),
            ("upload", json!({"names": [{"pattern": "a", "inverse_match": true}]}), &call, "inverse"),
            ("upload", json!({"fs_paths": [{"pattern": "/in/*.csv"}]}), &call, "subfolders"),
            ("upload", json!({}), &mail(json!({"attachments": ["/x"]})), "attachments"),
        ] {
            let refusal = converted(&[events], options, std::slice::from_ref(action)).unwrap_err();
            assert!(refusal.contains(reason), "{refusal}");
        }
    }
}
