//! Keeps a user away from a login hook that SFTPGo does not ask about that user.

use serde_json::{Value, json};

const EXTERNAL_AUTH: &str = "external_auth_disabled";
const PRE_LOGIN: &str = "pre_login_disabled";
/// No node has this kind of hook.
const CHECK_PASSWORD: &str = "check_password_disabled";

/// Gives a member the exemptions in its primary group's `settings`.
pub(crate) fn inherit(user: &mut Value, settings: &Value) {
    for flag in [EXTERNAL_AUTH, PRE_LOGIN] {
        let own = &user["filters"]["hooks"];
        if settings["filters"]["hooks"][flag] == true && (own.is_object() || own.is_null()) {
            user["filters"]["hooks"][flag] = json!(true);
        }
    }
}

/// Removes the exemptions from a user or from a group's settings, and returns those that were set.
pub fn drop_exemptions(record: &mut Value) -> Vec<&'static str> {
    let Some(Value::Object(hooks)) = record.pointer_mut("/filters/hooks") else { return Vec::new() };

    let mut flags = vec![EXTERNAL_AUTH, PRE_LOGIN, CHECK_PASSWORD];
    flags.retain(|flag| hooks.get(*flag) == Some(&json!(true)));
    hooks.retain(|name, _| !flags.contains(&name.as_str()));
    flags
}

/// Takes an exempt user from the directory that its `checked_by` names. `kind` is that directory's kind.
///
/// Returns notes, or `None` if the user has no exemption.
pub fn settle_exemptions(user: &mut Value, kind: &str) -> Option<Vec<String>> {
    let flags = drop_exemptions(user);
    if flags.is_empty() {
        return None;
    }
    if !flags.contains(if kind == "pre-login" { &PRE_LOGIN } else { &EXTERNAL_AUTH }) {
        return Some(Vec::new());
    }

    user["filters"]["checked_by"] = json!("");
    Some(vec!["it is exempt from the login hook, so its own password and keys decide".to_owned()])
}
