//! Reads a file of variables in one of the two dialects that reach SFTPGo.
//!
//! A line whose meaning is in doubt is an error. No error quotes a value, because values hold passwords.

use std::collections::BTreeMap;

use anyhow::{Context, Result, anyhow, bail, ensure};
use flotilla_auth::text;

const MAX_VARIABLES: usize = 1_000;
const MAX_NAME_BYTES: usize = 200;
const OPEN_QUOTE: &str = "a quoted value must end on its line, with nothing after it";

pub type Variables = BTreeMap<String, String>;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Dialect {
    /// A unit's `EnvironmentFile`, as in systemd.exec(5).
    Systemd,
    /// A file in `env.d`, which SFTPGo reads with the library gotenv 1.6.
    Gotenv,
}

/// Adds a file's variables to `set`. A file's last line for a name counts, but no file overrides an earlier one.
pub fn read(saved: &str, dialect: Dialect, set: &mut Variables) -> Result<()> {
    let mut own = Variables::new();
    for (number, line) in (1..).zip(text::lines(&saved.replace("\r\n", "\n"))) {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') || (dialect == Dialect::Systemd && line.starts_with(';')) {
            continue;
        }

        let (name, value) = assignment(line, dialect, [set, &own]).with_context(|| format!("line {number}"))?;
        own.insert(name.to_owned(), value);
        ensure!(set.len() + own.len() <= MAX_VARIABLES, "there are more than {MAX_VARIABLES} variables");
    }

    for (name, value) in own {
        set.entry(name).or_insert(value);
    }
    Ok(())
}

fn assignment<'a>(line: &'a str, dialect: Dialect, known: [&Variables; 2]) -> Result<(&'a str, String)> {
    let exported = line.strip_prefix("export").filter(|rest| rest.starts_with([' ', '\t']));
    ensure!(exported.is_none() || dialect == Dialect::Gotenv, "systemd ignores a line with export");
    let line = exported.unwrap_or(line).trim_start();

    let name_end = line.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(line.len());
    let (name, rest) = line.split_at(name_end);
    let after_colon = rest.strip_prefix(": ").filter(|_| dialect == Dialect::Gotenv);
    let written = rest.trim_start().strip_prefix('=').or(after_colon).filter(|_| !name.is_empty());
    let written = written.context("it is not of the form NAME=VALUE")?.trim_start();
    ensure!(name.len() <= MAX_NAME_BYTES, "the name is longer than {MAX_NAME_BYTES} bytes");

    let value = match dialect {
        Dialect::Systemd => systemd_value(written)?,
        Dialect::Gotenv => gotenv_value(written, known)?,
    };
    text::check_length(&value).map_err(|why| anyhow!(why))?;
    Ok((name, value))
}

/// systemd expands nothing, and a `#` inside a line is no comment.
fn systemd_value(written: &str) -> Result<String> {
    let quote = written.chars().next().filter(|first| matches!(first, '\'' | '"'));
    let mut rest = written.chars().skip(usize::from(quote.is_some()));

    let mut value = String::new();
    while let Some(next) = rest.next() {
        if Some(next) == quote {
            ensure!(rest.next().is_none(), OPEN_QUOTE);
            return Ok(value);
        }
        if next != '\\' || quote == Some('\'') {
            value.push(next);
            continue;
        }

        let escaped = rest.next().context("a value must end on its line")?;
        if quote.is_some() && !"\"\\`$".contains(escaped) {
            value.push('\\');
        }
        value.push(escaped);
    }
    ensure!(quote.is_none(), OPEN_QUOTE);
    Ok(value)
}

fn gotenv_value(written: &str, known: [&Variables; 2]) -> Result<String> {
    let Some(quote) = written.chars().next().filter(|first| matches!(first, '\'' | '"')) else {
        let before_comment = written.split('#').next().unwrap_or_default();
        return expand(before_comment.trim_end(), known);
    };

    // The line's last quote ends the value, even if it stands in a comment.
    let (quoted, after) = written[1..].rsplit_once(quote).context(OPEN_QUOTE)?;
    ensure!(!quoted.ends_with('\\') && (after.is_empty() || after.trim_start().starts_with('#')), OPEN_QUOTE);
    if quote == '\'' {
        return Ok(quoted.to_owned());
    }

    let quoted = quoted.replace(r"\n", "\n").replace(r"\r", "\r");
    let mut rest = quoted.chars().peekable();
    let mut value = String::new();
    while let Some(next) = rest.next() {
        let escaped = rest.next_if(|after| next == '\\' && *after != '$');
        value.push(escaped.unwrap_or(next));
    }
    expand(&value, known)
}

/// Replaces `$NAME` and `${NAME}`. A name has no lower-case letters, and `\$` is a plain `$`.
fn expand(written: &str, known: [&Variables; 2]) -> Result<String> {
    let mut pieces = written.split('$');
    let mut before = pieces.next().unwrap_or_default();
    let mut value = before.to_owned();

    for piece in pieces {
        let is_escaped = before.ends_with('\\');
        before = piece;

        let inner = piece.strip_prefix('{').unwrap_or(piece);
        let after_name = inner.trim_start_matches(|c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_');
        let name = &inner[..inner.len() - after_name.len()];
        if is_escaped {
            value.pop();
        }
        if is_escaped || name.is_empty() {
            value.push('$');
            value += piece;
            continue;
        }

        // The service may have had the variable from elsewhere, so an unknown one does not count as empty.
        let Some(found) = known.iter().find_map(|variables| variables.get(name)) else {
            bail!("a $ names a variable that these files do not set before. Write its value there");
        };
        value += found;
        value += after_name.strip_prefix('}').unwrap_or(after_name);
        text::check_length(&value).map_err(|why| anyhow!(why))?;
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::Dialect::{Gotenv, Systemd};
    use super::*;

    fn value(saved: &str, dialect: Dialect) -> Result<String> {
        let mut set = Variables::from([("OLD".to_owned(), "old".to_owned())]);
        read(saved, dialect, &mut set)?;
        Ok(set["A"].clone())
    }

    #[test]
    fn each_dialect_has_its_own_quotes_and_comments() {
        for (saved, of_systemd, of_gotenv) in [
            (" A = a b ", "a b", "a b"),
            ("A=1\r\n# A=3\rA=2", "2", "2"),
            ("A=a#b", "a#b", "a"),
            (r"A=a\b", "ab", r"a\b"),
            (r#"A="a\"\b\$OLD""#, r#"a"\b$OLD"#, r#"a"b$OLD"#),
            (r"A='$OLD\b#'", r"$OLD\b#", r"$OLD\b#"),
            ("OLD=new\nB=b\nA=${OLD}$B$c$", "${OLD}$B$c$", "oldb$c$"),
        ] {
            assert_eq!([Systemd, Gotenv].map(|dialect| value(saved, dialect).unwrap()), [of_systemd, of_gotenv]);
        }
        assert_eq!(value("export A: 'a' # b", Gotenv).unwrap(), "a");
    }

    #[test]
    fn a_doubtful_line_is_named_without_its_value() {
        for (line, dialect) in [
            ("export A=secret", Systemd),
            ("A=secret\\", Systemd),
            ("A='secret' # b", Systemd),
            ("A=\"secret\n\"", Gotenv),
            ("A=secret$ELSEWHERE", Gotenv),
            ("secret", Gotenv),
            (&format!("A=secret{}", "$OLD".repeat(3_000)), Gotenv),
        ] {
            let error = format!("{:#}", value(&format!("\r\n{line}"), dialect).unwrap_err());
            assert!(error.starts_with("line 2: ") && !error.contains("secret"), "{line}: {error}");
        }
    }

    proptest::proptest! {
        #[test]
        fn any_value_survives_its_quotes(plain in "[ -~é]{0,12}") {
            let escaped = plain.replace('\\', r"\\").replace('"', "\\\"");
            assert_eq!(value(&format!("A=\"{escaped}\""), Systemd).unwrap(), plain);
            assert_eq!(value(&format!("A='{plain}.'"), Gotenv).unwrap(), format!("{plain}."));
        }

        #[test]
        fn no_text_causes_a_panic(saved in r#"(A=|OLD|export |[\\$'"{}#: é\n]){0,12}"#, is_systemd: bool) {
            let _ = read(&saved, if is_systemd { Systemd } else { Gotenv }, &mut Variables::new());
        }
    }
}
