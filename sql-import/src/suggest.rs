//! Generates a mapping file from the column names of an import source. Comments in the file describe the rows that the
//! mapping cannot import.

use std::collections::BTreeMap;
use std::fmt::Write;

use anyhow::Result;

use crate::fields::normalize;
use crate::intake::MissingUsernameColumn;
use crate::mapping::{Mapping, Rule};
use crate::row::{Outcome, Row, User};
use crate::source::Source;
use crate::summary::Summary;

const MAX_REASONS: usize = 20;

/// Suggests a column mapping for `source`, as TOML that `--map` accepts. `explicit` holds the settings that the
/// operator has already given.
pub async fn mapping(source: &Source, mut explicit: Mapping) -> Result<String> {
    let error = match try_mapping(source, explicit.clone()).await {
        Ok(text) => return Ok(text),
        Err(error) => error,
    };
    let Some(MissingUsernameColumn { columns, may_lack_header, .. }) = error.downcast_ref() else { return Err(error) };
    if *may_lack_header {
        return Ok(without_header(columns.len()));
    }

    let is_number = |column: &&String| ["id", "nr", "no", "number"].iter().any(|end| normalize(column).ends_with(end));
    let Some(first) = columns.iter().find(|column| !is_number(column)).or(columns.first()) else { return Err(error) };
    explicit.fields.insert("username".into(), Rule { column: Some(first.clone()), ..Rule::default() });
    Ok(comment(&format!("No column has a usual name for `username`, so {first} is a guess."))
        + &try_mapping(source, explicit).await?)
}

/// Describes a file by the numbers of its columns. Its first line may be a user's row, with a password.
fn without_header(columns: usize) -> String {
    let numbers = Vec::from_iter((1..=columns).map(|number| format!("#{number}")));

    let mut text = comment(&format!("No header is recognized. The file has the columns {}.", numbers.join(", ")));
    text += &comment("Add a header if the file has none. Otherwise repeat this with --field username=COLUMN.");
    text
}

async fn try_mapping(source: &Source, explicit: Mapping) -> Result<String> {
    let (mut seen, mut reasons) = (Summary::default(), BTreeMap::<String, (u64, String)>::new());
    let mut inspect = |row: Row| {
        seen.rows_read += 1;
        match row.outcome {
            Outcome::User(User { home: Some(home), .. }) => seen.note_home(&home),
            Outcome::Refused(why) => {
                let without_values: String = why.split('"').step_by(2).collect();
                if reasons.len() < MAX_REASONS || reasons.contains_key(&without_values) {
                    reasons.entry(without_values).or_insert((0, why)).0 += 1;
                }
            }
            _ => {}
        }
        Ok(())
    };
    let layout = source.read(explicit, &mut inspect).await?;
    let mut text = comment(&format!(
        "Guessed from the names of the columns, and tried on {} rows. Check it, then give it as --map FILE.",
        seen.rows_read
    ));
    text.extend(reasons.values().map(|(rows, why)| comment(&format!("{rows} refused so far: {why}"))));
    text.extend(layout.questions.iter().chain(&layout.doubts).map(|question| comment(question)));
    text += &toml::to_string(&layout.mapping)?;
    text.extend(
        seen.homes.iter().map(|(parent, homes)| {
            comment(&format!("{parent:?} = \"/its/path/on/the/nodes\"  # {} homes", homes.users))
        }),
    );
    text += "\n[fields]\n";
    for (field, rule) in &layout.mapping.fields {
        writeln!(text, "{field} = {}", toml::Value::try_from(rule)?)?;
    }
    text.extend(layout.unused_columns.iter().map(|column| comment(&format!("not used: {column}"))));
    text.extend(layout.unused_values.iter().map(|column| comment(&column.to_string())));
    Ok(text)
}

/// Formats a TOML comment. Hidden characters are replaced, so that text from the source cannot escape the comment.
fn comment(text: &str) -> String {
    format!("# {}\n", text.replace(flotilla_auth::text::is_hidden, " "))
}
