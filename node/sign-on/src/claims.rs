//! What the provider says about a person.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

const MAX_LISTED_CHARS: usize = 1_000;

/// The claims of the ID token, and then those of UserInfo.
#[derive(Default)]
pub(crate) struct Claims(Vec<Map<String, Value>>);

impl Claims {
    /// Adds claims. Those that came earlier win.
    pub fn add(&mut self, mut claims: Map<String, Value>) {
        // Many providers let a person type any address.
        if claims.get("email_verified").and_then(text_of).as_deref() != Some("true") {
            claims.remove("email");
        }
        self.0.push(claims);
    }

    pub fn get(&self, name: &str) -> Option<&Value> {
        self.0.iter().find_map(|claims| find(claims, name))
    }

    /// Returns whether a claim has this value, or holds it in its list.
    pub fn holds(&self, name: &str, wanted: &str, ignores_case: bool) -> bool {
        let values = match self.get(name) {
            Some(Value::Array(values)) => &values[..],
            Some(value) => std::slice::from_ref(value),
            None => &[],
        };
        values
            .iter()
            .filter_map(text_of)
            .any(|text| text == wanted || ignores_case && text.eq_ignore_ascii_case(wanted))
    }

    /// Says why a claim does not give what the settings ask for.
    pub fn lack_of(&self, name: &str) -> String {
        match self.get(name) {
            Some(_) => format!("the claim {name} has no value that is admitted"),
            None if name == "email" => "the claim email is missing, or email_verified is not true".into(),
            None => format!("the claim {name} is missing"),
        }
    }

    pub fn names(&self) -> String {
        let names = BTreeSet::from_iter(self.0.iter().flat_map(Map::keys).map(String::as_str));
        Vec::from_iter(names).join(" ").chars().take(MAX_LISTED_CHARS).collect()
    }
}

/// Finds a nested claim. Names can have dots of their own, as URLs and the ids of clients do.
fn find<'a>(claims: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    if let Some(value) = claims.get(path) {
        return Some(value).filter(|value| !value.is_null());
    }

    path.match_indices('.').find_map(|(at, _)| find(claims.get(&path[..at])?.as_object()?, &path[at + 1..]))
}

pub(crate) fn text_of(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn claims<const N: usize>(sets: [Value; N]) -> Claims {
        let mut claims = Claims::default();
        for set in sets {
            claims.add(set.as_object().expect("an object").clone());
        }
        claims
    }

    #[test]
    fn dots_reach_nested_claims_and_names_with_dots() {
        let claims = claims([json!({"https://a.example/roles": ["x"], "access": {"my.app": {"roles": ["y", 7]}}})]);

        assert!(claims.holds("https://a.example/roles", "x", false));
        assert!(claims.holds("access.my.app.roles", "y", false));
        assert!(claims.holds("access.my.app.roles", "7", false));
        assert!(!claims.holds("access.my.app.roles", "Y", false));
        assert!(!claims.holds("access.my.app", "roles", false));
    }

    #[test]
    fn a_text_is_one_value_and_no_list() {
        assert!(!claims([json!({"groups": "staff desk"})]).holds("groups", "desk", false));
    }

    #[test]
    fn an_address_counts_only_if_its_own_source_has_verified_it() {
        let mixed = claims([json!({"email": "a@example.com"}), json!({"email_verified": true})]);
        assert_eq!(mixed.get("email"), None);

        for verified in [json!(true), json!("true")] {
            let claims = claims([json!({"email": "a@example.com", "email_verified": verified})]);
            assert!(claims.holds("email", "A@example.com", true));
        }
    }

    #[test]
    fn the_token_wins_over_user_info() {
        let claims = claims([json!({"groups": [], "name": null}), json!({"groups": ["desk"], "name": "ann"})]);

        assert!(!claims.holds("groups", "desk", false));
        assert!(claims.holds("name", "ann", false));
    }
}
