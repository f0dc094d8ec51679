//! Builds the search filter that finds a stored user's entry without the name that the user types.

use ldap3::{ldap_escape, parse_filter};

const NAME: &str = "%username%";

/// Returns a filter for the entries that `filter` finds under any name, and that have `value` in one of `attributes`.
pub fn of_entry(filter: &str, attributes: &[&str], value: &str) -> String {
    let mut choices = String::new();
    for attribute in attributes {
        choices += &format!("({attribute}={})", ldap_escape(value));

        // A binary id is stored in hexadecimal.
        if let Ok(bytes) = hex::decode(value) {
            let escaped = Vec::from_iter(bytes.iter().map(|byte| format!("\\{byte:02x}")));
            choices += &format!("({attribute}={})", escaped.concat());
        }
    }
    format!("(&{}(|{choices}))", under_any_name(filter))
}

/// Returns the attributes that `filter` compares with the whole login name.
pub fn name_attributes(filter: &str) -> impl Iterator<Item = &str> {
    filter.split(['(', ')']).filter_map(|item| item.strip_suffix(NAME)?.strip_suffix('='))
}

fn under_any_name(filter: &str) -> String {
    let enclosed = if filter.starts_with('(') { filter.to_owned() } else { format!("({filter})") };

    let mut result = String::new();
    for part in enclosed.split_inclusive(')') {
        let (operators, item) = part.split_at(part.rfind('(').unwrap_or(0));
        let widened = item.replace(NAME, "*");
        result.push_str(operators);

        // Only an equality takes a wildcard (RFC 4515).
        if item.contains(NAME) && parse_filter(&widened).is_err() {
            result.push_str("(objectClass=*)");
        } else {
            result.push_str(&widened);
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_conditions_beside_the_name_stay() {
        assert_eq!(under_any_name("uid=%username%"), "(uid=*)");
        assert_eq!(under_any_name("(&(mail=%username%@a.org)(!(l=x)))"), "(&(mail=*@a.org)(!(l=x)))");
        assert_eq!(under_any_name("(&(uid:caseExactMatch:=%username%)(l=x))"), "(&(objectClass=*)(l=x))");
    }

    #[test]
    fn only_an_attribute_that_holds_the_whole_name_is_an_alias() {
        let filter = "(&(|(mail=%username%)(uid=%username%)(upn=%username%@a.org)(cn=x%username%))(l=x))";
        assert_eq!(Vec::from_iter(name_attributes(filter)), ["mail", "uid"]);
    }

    #[test]
    fn an_id_is_sought_as_text_and_as_bytes() {
        assert_eq!(of_entry("(uid=%username%)", &["id"], "00ff"), r"(&(uid=*)(|(id=00ff)(id=\00\ff)))");
        assert_eq!(of_entry("(uid=%username%)", &["id"], "*"), r"(&(uid=*)(|(id=\2a)))");
    }
}
