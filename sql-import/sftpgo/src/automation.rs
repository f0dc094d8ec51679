//! Words an event rule as the command that adds the same automation, or says why there is none.
//!
//! A command quotes paths and addresses, but no URL, program or template, because those may hold secrets.

use serde_json::Value;

use crate::json::{entries, number, text};

const FILE_EVENT: u64 = 1;
const CALLS: [u64; 2] = [1, 2];
const MAIL: u64 = 3;
const FILE_ACTION: u64 = 9;
const EXPIRY_CHECK: u64 = 12;

type Words = Vec<String>;

/// Returns whether an automation can stand for this kind of action.
pub(crate) fn covers(kind: u64) -> bool {
    CALLS.contains(&kind) || [MAIL, FILE_ACTION, EXPIRY_CHECK].contains(&kind)
}

/// Returns one command for each trigger. `actions` are the rule's steps, in order.
pub(crate) fn commands(rule: &Value, actions: &[&Value]) -> Result<Vec<String>, &'static str> {
    let (options, triggers) = (&rule["conditions"]["options"], triggers(rule, actions)?);
    let (filter, steps) = (filter(options)?, steps(actions)?);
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
    let of_event = |event: &Value| match text(event) {
        "upload" => Ok([on_success.then_some("arrival"), on_failure.then_some("failure")]),
        "download" if !on_failure => Ok([Some("download"), None]),
        "delete" if !on_failure => Ok([Some("delete"), None]),
        _ => Err("no automation has one of its events"),
    };
    let all = entries(&rule["conditions"]["fs_events"]).iter().map(of_event).collect::<Result<Vec<_>, _>>()?;
    Some(Vec::from_iter(all.into_iter().flatten().flatten())).filter(|all| !all.is_empty()).ok_or("it has no event")
}

fn filter(options: &Value) -> Result<Words, &'static str> {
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
    let paths = patterns("fs_paths")?.into_iter().map(split_path).collect::<Option<Vec<_>>>();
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

fn file_step(config: &Value) -> Option<[String; 2]> {
    let (option, pairs) = match number(&config["type"]) {
        1 => ("--move-to", entries(&config["renames"])),
        6 => ("--copy-to", entries(&config["copy"])),
        _ => return None,
    };
    let [pair] = pairs else { return None };
    let [from, to] =
        ["key", "value"].map(|field| text(&pair[field]).replace("{{.", "{{").replace("/{{Virtual", "{{Virtual"));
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
        for (events, options, action, reason) in [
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
