//! Words an event rule as the command that adds the same automation, or says why there is none.
//!
//! A command quotes paths and addresses, but no URL, program or template, because those may hold secrets.

mod paths;

use serde_json::Value;

use self::paths::{PathFilter, has_wildcard};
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

/// The commands that stand for a rule, one for each trigger.
#[derive(Debug)]
pub(crate) struct Conversion {
    pub commands: Vec<String>,
    /// What the commands do otherwise than the rule.
    pub differences: Vec<&'static str>,
}

/// Converts a rule. `actions` are its steps, in order.
pub(crate) fn convert(rule: &Value, actions: &[&Value]) -> Result<Conversion, &'static str> {
    let options = &rule["conditions"]["options"];
    let triggers = triggers(rule, actions)?;
    let paths = PathFilter::of(entries(&options["fs_paths"]), triggers == ["arrival"])?;

    let filter = filter(options, &paths)?;
    let steps = steps(actions, &paths.folder)?;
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

    let mut differences = other_files(rule, &triggers, &paths, &steps);
    differences.extend(other_steps(actions, &steps));
    Ok(Conversion { commands: triggers.iter().map(command).collect(), differences })
}

/// Returns where the commands fire for other files than the rule. `jepsen/automations/test_sftpgo_rules.py` runs both.
fn other_files(rule: &Value, triggers: &[&str], paths: &PathFilter, steps: &[String]) -> Vec<&'static str> {
    let is_on = |trigger: &str| triggers.contains(&trigger);
    let has_renames = entries(&rule["conditions"]["fs_events"]).contains(&"rename".into());
    let has_statuses = !entries(&rule["conditions"]["options"]["event_statuses"]).is_empty();
    let has_names = !paths.names.is_empty();

    let delivers = steps.iter().any(|word| word == "--copy-to" || word == "--move-to");
    let mails_user = steps.windows(2).any(|pair| pair == ["--mail", "user"]);

    applying(&[
        (paths.adds_subfolders, "it also fires for files in subfolders, which the rule leaves out"),
        (has_names, "names match in any letter case"),
        (is_on("arrival"), "it fires 5 s after an upload, or when a rename gives a file its first matching path"),
        (
            is_on("arrival") && has_renames,
            "a rename of a file that has fired is not reported, so exclude your clients' temporary names, \
             as with --name '!*.uploading'",
        ),
        (is_on("arrival"), "temporary names and folders, such as *.filepart and .*, do not fire it"),
        (is_on("arrival") && !has_statuses, "a failed upload does not fire it, but would fire --on failure"),
        (
            is_on("arrival") && mails_user && !delivers,
            "the user is also told of files that others store in its folders",
        ),
        (
            has_names && triggers != ["arrival"],
            "a temporary name such as a.csv.part counts as a.csv, except on arrival",
        ),
        (is_on("download"), "only a download to the file's end fires it"),
        (is_on("failure"), "it fires for each failed upload, whatever the cause"),
        (is_on("expiry"), "it tells once, 14 days before a user expires, and not at each check afterwards"),
    ])
}

/// Returns what the commands' steps do otherwise than the rule's actions.
fn other_steps(actions: &[&Value], steps: &[String]) -> Vec<&'static str> {
    let has = |option: &str| steps.iter().any(|word| word == option);
    let has_arguments = |action: &&Value| {
        let program = &action["options"]["cmd_config"];
        let is_set = |field: &str| !entries(&program[field]).is_empty();
        number(&action["type"]) == PROGRAM && (is_set("args") || is_set("env_vars"))
    };
    let flattens = |action: &&Value| {
        let step = file_step(&action["options"]["fs_config"]);
        number(&action["type"]) == FILE_ACTION && step.is_some_and(|step| !step.keeps_path)
    };

    applying(&[
        (
            has("--copy-to") || has("--move-to"),
            "nothing is overwritten: a taken name gets a number, and the old file keeps the name",
        ),
        (
            actions.iter().any(flattens),
            "the file keeps its folders below --path, and SFTPGo puts it directly into the target",
        ),
        (has("--move-to"), "a file that the user renames outside the target is moved too"),
        (has("--mail"), "mails are digests in fixed words, at most one in 5 minutes"),
        (
            has("--call"),
            "--call needs a [[receiver]] of that name, which gets the fields of a hook call and no template",
        ),
        (actions.iter().any(has_arguments), "the program gets neither its arguments nor its variables"),
    ])
}

fn applying(differences: &[(bool, &'static str)]) -> Vec<&'static str> {
    differences.iter().filter(|(applies, _)| *applies).map(|(_, difference)| *difference).collect()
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

fn filter(options: &Value, paths: &PathFilter) -> Result<Words, &'static str> {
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

    if !paths.folder.is_empty() {
        words.extend(["--path".into(), paths.folder.clone()]);
    }
    words.extend(paths.names.iter().flat_map(|name| ["--name".into(), name.clone()]));
    if let size @ 1.. = number(&options["min_size"]) {
        words.extend(["--min-size".into(), size.to_string()]);
    }
    Ok(words)
}

/// Words the actions. `source` is the automation's `--path`.
fn steps(actions: &[&Value], source: &str) -> Result<Words, &'static str> {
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
                let step = file_step(&options["fs_config"]).filter(|step| !has(step.option));
                let step =
                    step.ok_or("its file action is no single rename or copy of the event's file into a folder")?;
                words.extend([step.option.into(), step.target(source)?]);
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

/// A copy or a rename of the event's file into a folder.
struct FileStep {
    option: &'static str,
    folder: String,
    /// Whether the file keeps its whole path below the folder.
    keeps_path: bool,
}

impl FileStep {
    /// Returns the automation's target, below which a file keeps only its path below `source`.
    fn target(&self, source: &str) -> Result<String, &'static str> {
        if !self.keeps_path {
            return Ok(self.folder.clone());
        }
        if source.contains('%') {
            return Err("the target of an automation cannot hold %");
        }
        Ok(format!("{}{source}", self.folder))
    }
}

fn file_step(config: &Value) -> Option<FileStep> {
    let (option, pairs) = match number(&config["type"]) {
        1 => ("--move-to", entries(&config["renames"])),
        6 => ("--copy-to", entries(&config["copy"])),
        _ => return None,
    };
    let [pair] = pairs else { return None };
    let [from, to] = ["key", "value"].map(|field| plain_template(text(&pair[field])));

    let mut to = to.replace("{{VirtualDirPath}}/{{ObjectName}}", "{{VirtualPath}}");
    if option == "--copy-to" && to.ends_with('/') {
        to += "{{ObjectName}}";
    }
    let keeps_path = to.ends_with("{{VirtualPath}}");
    let folder = to.strip_suffix(if keeps_path { "{{VirtualPath}}" } else { "/{{ObjectName}}" })?;
    if from != "{{VirtualPath}}" || !folder.starts_with('/') || folder.contains('%') {
        return None;
    }

    let folder = folder.replace("{{Name}}", "%username%");
    if folder.contains("{{") { None } else { Some(FileStep { option, folder, keeps_path }) }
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

    fn converted(events: &[&str], options: Value, actions: &[Value]) -> Result<Conversion, &'static str> {
        let rule = json!({"name": "new orders", "trigger": 1, "conditions": {"fs_events": events, "options": options}});
        convert(&rule, &Vec::from_iter(actions))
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
            converted(&["upload"], options, &steps).unwrap().commands[0],
            "flotilla automation add new-orders --on arrival --group edi --path '/it'\\''s' --name '*.csv' \
             --move-to /done/%username% --call erp --mail user --mail a@example.com"
        );
        let both =
            converted(&["download", "delete"], json!({}), std::slice::from_ref(&call)).unwrap().commands.join("\n");
        assert!(both.contains("new-orders-download --on download --call erp\n") && both.contains("--on delete"));

        let copy = json!({"type": 6, "copy": [{"key": "{{VirtualPath}}", "value": "/cur/"}]});
        let delete = json!({"type": 2, "deletes": ["/{{.VirtualPath}}"]});
        let steps = [copy, delete].map(|config| json!({"type": 9, "options": {"fs_config": config}}));
        let not = |pattern| json!({"pattern": pattern, "inverse_match": true});
        let options = json!({"fs_paths": [not("/*.filepart"), not("/**/*.log")]});
        let Conversion { commands, differences } = converted(&["upload", "rename"], options, &steps).unwrap();
        assert_eq!(commands, ["flotilla automation add new-orders --on arrival --name '!*.log' --move-to /cur"]);
        assert!(differences.concat().contains("nothing is overwritten"));

        for (events, options, action, reason) in [
            ("rename", json!({}), &call, "one of its events"),
            ("mkdir", json!({}), &call, "one of its events"),
            ("download", json!({}), &moves, "only an upload"),
            ("upload", json!({"protocols": ["FTP"]}), &call, "protocol"),
            ("upload", json!({"names": [{"pattern": "a*"}]}), &call, "by a pattern"),
            ("upload", json!({"names": [{"pattern": "a", "inverse_match": true}]}), &call, "inverse"),
            ("upload", json!({"fs_paths": [{"pattern": "/*/in/*.csv"}]}), &call, "one folder"),
            ("upload", json!({"fs_paths": [{"pattern": "*.csv"}]}), &call, "matches no file"),
            ("upload", json!({}), &mail(json!({"attachments": ["/x"]})), "attachments"),
        ] {
            let refusal = converted(&[events], options, std::slice::from_ref(action)).unwrap_err();
            assert!(refusal.contains(reason), "{refusal}");
        }
    }
}
