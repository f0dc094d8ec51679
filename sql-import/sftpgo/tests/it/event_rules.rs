//! Tests which event rules are taken over, for whom, and which hold back new users.

use flotilla_sftpgo::{Choices, Installation, Records, Stored, settle};
use serde_json::{Value, json};

use crate::{fitted, user};

fn scheduled(name: &str, day: &str, options: Value, actions: Value) -> Value {
    let schedules = json!([{"hour": "2", "day_of_week": "*", "day_of_month": day, "month": "*"}]);
    json!({"name": name, "status": 1, "trigger": 3, "conditions": {"schedules": schedules, "options": options}, "actions": actions})
}

fn purge(folders: &[(&str, u64)]) -> Value {
    let folders = Vec::from_iter(folders.iter().map(|(path, hours)| json!({"path": path, "retention": hours})));
    json!({"type": 8, "order": 2, "options": {"retention_config": {"folders": folders}}})
}

fn records(event_rules: &[Value]) -> Records {
    Records { event_rules: event_rules.to_vec(), ..Records::default() }
}

fn retention(rules: &[Value], user: Value) -> Vec<String> {
    let user = fitted(records(rules), Choices::default(), user).unwrap();
    let all = user["filters"]["retention"].as_array().into_iter().flatten();
    all.map(|rule| format!("{}={}", rule["path"].as_str().unwrap(), rule["retention"])).collect()
}

#[test]
fn several_actions_remove_together_what_each_removed() {
    let rules = [purge(&[("/in", 720), ("/in/keep", 0), ("/in/old", 0)]), purge(&[("/in/old", 9), ("/in/new", 999)])];
    let rules = rules.map(|action| scheduled("r", "*", Value::Null, json!([action])));
    assert_eq!(retention(&rules, user("ann", json!({}))), ["/in=720", "/in/keep=0", "/in/new=720", "/in/old=9"]);
}

#[test]
fn retention_reaches_only_the_selected_users() {
    let names = json!([{"pattern": "p-vip", "inverse_match": true}, {"pattern": "p-*"}]);
    let options = json!({"names": names, "group_names": [{"pattern": "partners"}]});
    let rules = [scheduled("r", "*", options, json!([purge(&[("/", 1)])]))];
    let gets = |name, group| !retention(&rules, user(name, json!({"groups": [{"name": group, "type": 3}]}))).is_empty();
    assert_eq!([gets("p-1", "partners"), gets("p-vip", "partners"), gets("p-1", "staff")], [true, false, false]);
}

#[test]
fn retention_that_may_not_run_by_itself_is_left_behind() {
    let plain = scheduled("r", "*", Value::Null, json!([purge(&[("/", 1)])]));
    let copy = json!({"type": 9, "order": 1});
    for (field, value) in [("status", json!(0)), ("trigger", json!(6)), ("actions", json!([purge(&[("/", 1)]), copy]))]
    {
        let mut rules = [plain.clone()];
        rules[0][field] = value;
        assert!(retention(&rules, user("ann", json!({}))).is_empty(), "{field}");
        assert!(Installation::new(records(&rules), Choices::default()).event_rule_notes()[0].contains("not imported"));
    }
}

#[test]
fn an_existing_user_gets_retention_and_a_reset_only_when_asked() {
    let rules = [scheduled("r", "1", Value::Null, json!([purge(&[("/", 1)]), {"type": 7, "order": 3}]))];
    let gets = |stored, event_rules_for_existing| {
        let mut user = user("ann", json!({"total_data_transfer": 5}));
        let choices = Choices { event_rules_for_existing, ..Choices::default() };
        Installation::new(records(&rules), choices).fit_user(&mut user, 0).unwrap();
        let notes = settle(&mut user, stored, |_| true).unwrap();
        (user["filters"]["retention"].is_array(), user["filters"]["data_transfer_monthly"] == true, notes.len())
    };
    assert_eq!(gets(None, false), (true, true, 0));
    assert_eq!(gets(Some(Stored::default()), false), (false, false, 2));
    assert_eq!(gets(Some(Stored { has_retention: true, ..Stored::default() }), false), (true, false, 1));
    assert_eq!(gets(Some(Stored::default()), true), (true, true, 0));
}

#[test]
fn a_rule_that_restricts_holds_until_its_loss_is_accepted() {
    let rules = [
        json!({"name": "a b", "trigger": 1, "conditions": {"fs_events": ["pre-upload"]}}),
        json!({"name": "scan", "trigger": 1, "actions": [{"type": 2, "relation_options": {"execute_sync": true}}]}),
        json!({"name": "mail", "trigger": 1, "actions": [{"type": 3}]}),
    ];
    let hold = |ignored: &[&str]| {
        let ignored_event_rules = ignored.iter().map(|name| name.to_string()).collect();
        Installation::new(records(&rules), Choices { ignored_event_rules, ..Choices::default() }).hold()
    };
    assert!(hold(&[]).unwrap().contains("`--ignore-event-rule 'a b' --ignore-event-rule scan`"));
    assert_eq!(hold(&["a b", "scan"]), None);
}
