//! Reads a table, view or query from PostgreSQL, MySQL, MariaDB or SQLite. All rows come from one snapshot.

mod database;
mod dialect;
mod preset;
mod sftpgo;

use anyhow::{Context, Result, bail, ensure};
use futures::TryStreamExt;

use self::database::{Database, with_timeout};
pub use self::preset::Preset;
use crate::catalog::Catalog;
use crate::intake::Intake;
use crate::mapping::GroupOrder;

/// Reads all users, or `only` the rows with one name.
pub(super) async fn read(url: &str, preset: Option<Preset>, only: Option<&str>, intake: &mut Intake<'_>) -> Result<()> {
    let mut database = Database::connect(url).await?;
    if preset == Some(Preset::Sftpgo) && only.is_none() {
        let note = sftpgo::shares_note(&mut database, &intake.layout.mapping).await;
        intake.layout.notes.extend(note);
    }
    let mapping = &mut intake.layout.mapping;
    let mut tables = None;
    if preset == Some(Preset::Sftpgo) && mapping.query.is_none() && only.is_none() {
        tables = Some(sftpgo::Tables::find(&mut database, mapping).await?);
        mapping.group_order = mapping.group_order.or(url.starts_with("sqlite:").then_some(GroupOrder::Name));
    }
    let query = match (mapping.query.take(), mapping.table.take(), preset) {
        (Some(query), ..) => query,
        (None, table, Some(preset)) => preset.query(&mut database, table.as_deref()).await?,
        (None, Some(table), None) => format!("SELECT * FROM {}", database.require_table(&[&table]).await?.quoted),
        (None, None, None) => bail!("say --preset, --table or --query; {}", database.tables().await?),
    };
    let columns = database.columns(&query).await?.context("the database refuses the query")?;
    ensure!(!columns.is_empty(), "the query gives no columns: it must be a SELECT, and the database is only read");
    mapping.query = Some(query.clone());
    intake.layout.notes.extend(preset.and_then(Preset::note).map(Into::into));
    intake.begin(&columns, preset.map(Preset::mapping).unwrap_or_default())?;
    for field in preset.map(Preset::required_fields).unwrap_or_default() {
        intake.require_if_read(field);
    }

    let of_all = query.clone();
    let query = match only {
        Some(_) => database.dialect.by_name(&query, &columns[name_column(intake)?]),
        None => query,
    };
    let query = database.bounded(&query).await?;
    database.begin_snapshot().await?;
    let mut links = match tables {
        Some(tables) => Some(tables.read(&mut database, &mut intake.layout).await?),
        None if preset == Some(Preset::Sftpgo) => {
            intake.layout.catalog = Some(Catalog { has_only_users: true, ..Catalog::default() });
            intake.layout.notes.push("event rules are not read with a query".into());
            None
        }
        None => None,
    };
    let mut rows = match only {
        Some(name) => database.rows_named(&query, name).await?,
        None => database.rows(&query),
    };
    let mut number = 0;
    let broke = |number| {
        format!(
            "reading ended with an error after {number} rows, so nothing is planned: run it again once that is fixed"
        )
    };
    while let Some(mut cells) = with_timeout(rows.try_next()).await?.with_context(|| broke(number))? {
        number += 1;
        ensure!(cells.len() == columns.len(), "row {number} has other columns than the first: give one statement");
        links.iter_mut().for_each(|links| links.fill(&columns, &mut cells));
        intake.row(number, &cells)?;
    }
    drop(rows);
    if only.is_some() && number > 0 {
        judge_unused_columns(&mut database, &of_all, &columns, intake).await?;
    }
    database.close().await;
    Ok(())
}

fn name_column(intake: &Intake<'_>) -> Result<usize> {
    intake.name_column().context("no column has the names")
}

/// Reads the unused columns that one row cannot explain, so that a lookup asks what a plan would ask. For example, a
/// flag counts as a status only if it differs between rows.
///
/// Each lookup may thus read the whole table. The operator avoids that by naming those columns in `--harmless`.
async fn judge_unused_columns(
    database: &mut Database,
    query: &str,
    columns: &[String],
    intake: &mut Intake<'_>,
) -> Result<()> {
    let undecided = intake.undecided_columns();
    if undecided.is_empty() {
        return Ok(());
    }

    let name_at = name_column(intake)?;
    let wanted = [&name_at].into_iter().chain(&undecided).map(|at| &columns[*at]);
    let query = database.dialect.only_columns(query, wanted);
    let query = database.bounded(&query).await?;

    let mut rows = database.rows(&query);
    while let Some(cells) = with_timeout(rows.try_next()).await?.context("the unused columns cannot be read")? {
        if !intake.note_other_row(&cells[0], &undecided, &cells[1..]) {
            break;
        }
    }
    Ok(())
}
