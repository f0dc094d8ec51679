//! Finds the defaults that `flotilla init` and `join` wrote into the file, up to version 0.2.0.

use toml::Value;

use super::check::ProblemCollector;
use super::layers::{Layers, Origin};
use super::{Config, flat};

/// The defaults that have changed, with their old values in TOML. A change of a default adds a row.
const OLD_DEFAULTS: [(&str, &str); 5] = [
    ("sftp.login_grace_seconds", "30"),
    ("sftp.penalties.no_auth_seconds", "1"),
    ("sftp.penalties.grace_seconds", "10"),
    (
        "sftp.commands",
        "['scp', 'md5sum', 'sha1sum', 'sha224sum', 'sha256sum', 'sha384sum', 'sha512sum', 'cd', 'pwd', 'df']",
    ),
    ("stores.series_gap_ms", "250"),
];
/// A file that repeats so many of today's defaults was not written by hand.
const MANY_DEFAULTS: usize = 15;

pub(super) fn warn(layers: &Layers, found: &mut ProblemCollector<'_>) {
    let smallest: Config = toml::from_str("node.data = ''").expect("all other keys have defaults");
    let defaults = flat(&smallest).expect("the defaults are valid TOML");

    for (key, old) in OLD_DEFAULTS {
        let old: Value = old.parse().expect("the table holds TOML");
        if is_in_main_file(layers, key, &old) {
            let what = format!("this is an old default, and today's is {}", defaults[key]);
            found.note(key, what, "remove it, or move it to conf.d if you chose it");
        }
    }

    let repeated = Vec::from_iter(defaults.iter().filter(|(key, value)| is_in_main_file(layers, key, value)));
    if repeated.len() >= MANY_DEFAULTS {
        let others = Vec::from_iter(repeated[1..].iter().map(|(key, _)| key.as_str())).join(", ");
        let what = format!("this and {} more keys freeze today's defaults ({others})", repeated.len() - 1);
        found.note(repeated[0].0, what, "remove those that you did not choose");
    }
}

fn is_in_main_file(layers: &Layers, key: &str, value: &Value) -> bool {
    let Origin::File(file, _) = layers.set_at(key) else { return false };
    layers.value(key) == Some(value) && !file.parent().is_some_and(|folder| folder.ends_with("conf.d"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warnings(name: &str, text: &str) -> Vec<String> {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("conf.d")).unwrap();
        std::fs::write(folder.path().join(name), text).unwrap();

        let mut layers = Layers::default();
        layers.file(&folder.path().join(name)).unwrap();
        let mut found = ProblemCollector::new(&layers);
        warn(&layers, &mut found);
        found.problems.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn old_defaults_are_named_unless_conf_d_has_them() {
        let old = String::from_iter(OLD_DEFAULTS.map(|(key, value)| format!("{key} = {value}\n")));

        let found = warnings("flotilla.toml", &old);
        assert_eq!(found.len(), OLD_DEFAULTS.len());
        assert!(found[0].contains(":1: sftp.login_grace_seconds: this is an old default, and today's is 120"));
        assert!(warnings("conf.d/own.toml", &old).is_empty());
        assert!(warnings("flotilla.toml", "sftp.login_grace_seconds = 31\nlog.level = 'info'").is_empty());
    }

    #[test]
    fn a_file_with_all_defaults_gets_one_warning() {
        let whole: Config = toml::from_str("node.data = '/data'").unwrap();

        let found = warnings("flotilla.toml", &toml::to_string(&whole).unwrap());
        assert!(found.len() == 1 && found[0].contains("sftp.upload_mode"), "{found:?}");
    }
}
