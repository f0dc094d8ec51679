//! A connection to PostgreSQL, MySQL or SQLite. Rows use the text protocols, so that any column type can be read.

use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{
    AssertSqlSafe, Column, Connection, Executor, MySqlConnection, PgConnection, Row, SqlSafeStr, SqliteConnection,
    Statement, TypeInfo,
};

use super::dialect::{self, Dialect};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// The timeout for each row. It is long because the first row may need a join or sort of the whole table.
const ROW_TIMEOUT: Duration = Duration::from_secs(600);

pub(super) struct Database {
    driver: Driver,
    pub dialect: &'static Dialect,
}

enum Driver {
    Postgres(PgConnection),
    MySql(MySqlConnection),
    Sqlite(SqliteConnection),
}

pub(super) struct Table {
    pub quoted: String,
    pub columns: Vec<String>,
}

/// A driver's error without its chain of causes, which only repeats the message.
#[derive(Debug)]
pub(super) struct DriverError(sqlx::Error);

impl std::fmt::Display for DriverError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0.as_database_error() {
            Some(error) => f.write_str(error.message()),
            None => self.0.fmt(f),
        }
    }
}

impl std::error::Error for DriverError {}

impl DriverError {
    fn is_missing_table(&self) -> bool {
        let code = self.0.as_database_error().and_then(|error| error.code());
        matches!(code.as_deref(), Some("42P01" | "42S02")) || self.to_string().starts_with("no such table")
    }
}

pub(super) async fn with_timeout<T>(answer: impl Future<Output = T>) -> Result<T> {
    tokio::time::timeout(ROW_TIMEOUT, answer)
        .await
        .map_err(|_| anyhow!("the database has not responded for {ROW_TIMEOUT:?}"))
}

impl Database {
    /// Connects to the database. Errors never include the URL, because it contains a password.
    pub async fn connect(url: &str) -> Result<Database> {
        use futures::{FutureExt, TryFutureExt};
        let sqlite = async {
            SqliteConnection::connect_with(
                &url.parse::<SqliteConnectOptions>()?.create_if_missing(false).read_only(true),
            )
            .await
        };
        let (dialect, connect) = match url.split(':').next() {
            Some("postgres" | "postgresql") => {
                (&dialect::POSTGRES, PgConnection::connect(url).map_ok(Driver::Postgres).boxed_local())
            }
            Some("mysql" | "mariadb") => {
                (&dialect::MYSQL, MySqlConnection::connect(url).map_ok(Driver::MySql).boxed_local())
            }
            Some("sqlite") => (&dialect::SQLITE, sqlite.map_ok(Driver::Sqlite).boxed_local()),
            _ => bail!("expected postgres://USER:PASSWORD@HOST/DATABASE, mysql://… or sqlite:FILE"),
        };
        let is_known = |pair: &str| dialect.parameters.split(' ').any(|known| pair.split('=').next() == Some(known));
        if url.split_once('?').is_some_and(|(_, pairs)| !pairs.split('&').all(is_known)) {
            bail!("a parameter of the URL is none of: {}. A ? in a password is written %3F", dialect.parameters);
        }
        let driver = tokio::time::timeout(CONNECT_TIMEOUT, connect)
            .await
            .ok()
            .context("the database does not answer: check host, port and firewall")?;
        let driver = driver
            .map_err(DriverError)
            .context("no connection to the database; check the URL, where @ / # % in a password are percent-encoded")?;
        Ok(Database { driver, dialect })
    }

    /// Says goodbye, because a server logs each connection that is just dropped.
    pub async fn close(self) {
        let closing = async {
            match self.driver {
                Driver::Postgres(connection) => connection.close().await,
                Driver::MySql(connection) => connection.close().await,
                Driver::Sqlite(connection) => connection.close().await,
            }
        };
        let _ = tokio::time::timeout(CONNECT_TIMEOUT, closing).await;
    }

    pub async fn begin_snapshot(&mut self) -> Result<()> {
        self.first_cells(self.dialect.snapshot).await.map(drop)
    }

    /// Lists the tables, for the error message about a missing or wrong table name.
    pub async fn tables(&mut self) -> Result<String> {
        let tables = self.first_cells(self.dialect.tables).await?;
        Ok(if tables.is_empty() {
            "this user sees no table in this database".into()
        } else {
            format!("there are: {}", tables.join(", "))
        })
    }

    /// Returns the first table in `names` that exists. A table that exists but cannot be read is an error, because
    /// skipping it would silently lose users' public keys or quotas.
    pub async fn find(&mut self, names: &[impl AsRef<str>]) -> Result<Option<Table>> {
        for name in names {
            let quoted = self.dialect.quoted(name.as_ref());
            match self.columns(&format!("SELECT * FROM {quoted}")).await? {
                Ok(columns) => return Ok(Some(Table { quoted, columns })),
                Err(error) if error.is_missing_table() => {}
                Err(error) => bail!("table {quoted}: {error}. Grant SELECT on the whole database, or give a --query"),
            }
        }
        Ok(None)
    }

    pub async fn require_table(&mut self, names: &[&str]) -> Result<Table> {
        match self.find(names).await? {
            Some(table) => Ok(table),
            None => bail!("there is no table {}: say --table NAME; {}", names.join(" or "), self.tables().await?),
        }
    }

    /// Wraps `query` so that the database truncates each cell to one byte or character over the size limit. Oversized
    /// cells are thus detected without being transferred whole. A query that cannot be a subquery is returned
    /// unchanged.
    pub async fn bounded(&mut self, query: &str) -> Result<String> {
        let types = self.describe(query).await??.into_iter().map(|(_, kind)| kind);
        let cell = |(at, kind): (usize, String)| {
            let name = format!("c{at}");
            ((self.dialect.truncate)(&name, &kind, crate::row::MAX_USER_BYTES + 1).unwrap_or(name.clone()), name)
        };
        let (cells, names): (Vec<String>, Vec<String>) = types.enumerate().map(cell).unzip();
        let inner = query.trim_end().trim_end_matches(';');
        let nested = format!(
            "WITH flotilla_rows ({}) AS ({inner}\n) SELECT {} FROM flotilla_rows",
            names.join(", "),
            cells.join(", ")
        );
        Ok(if cells != names && self.describe(&nested).await?.is_ok() { nested } else { query.into() })
    }

    pub async fn columns(&mut self, query: &str) -> Result<Result<Vec<String>, DriverError>> {
        Ok(self.describe(query).await?.map(|columns| columns.into_iter().map(|(name, _)| name).collect()))
    }

    /// Returns the name and type of each result column, by preparing `query` without running it.
    ///
    /// Database servers refuse to prepare several statements at once. So this also rejects a query that would end the
    /// read-only transaction and then write.
    async fn describe(&mut self, query: &str) -> Result<Result<Vec<(String, String)>, DriverError>> {
        fn names(statement: impl Statement) -> Vec<(String, String)> {
            statement.columns().iter().map(|column| (column.name().into(), column.type_info().name().into())).collect()
        }
        let query = AssertSqlSafe(query).into_sql_str();
        let columns = match &mut self.driver {
            Driver::Postgres(connection) => with_timeout(connection.prepare(query)).await?.map(names),
            Driver::MySql(connection) => with_timeout(connection.prepare(query)).await?.map(names),
            Driver::Sqlite(connection) => with_timeout(connection.prepare(query)).await?.map(names),
        };
        Ok(columns.map_err(DriverError))
    }

    pub fn rows(&mut self, query: &str) -> Rows<'_> {
        let query = sqlx::raw_sql(AssertSqlSafe(query));
        match &mut self.driver {
            Driver::Postgres(connection) => {
                cells(query.fetch(connection), |row, at| match row.column(at).type_info().name() {
                    "BYTEA" => row.try_get_unchecked(at),
                    // `char(n)` is padded with blanks.
                    "CHAR" => {
                        row.try_get_unchecked(at).map(|text: Option<&str>| Some(text?.trim_end_matches(' ').into()))
                    }
                    "NUMERIC" => row.try_get_unchecked(at).map(|text: Option<&str>| text.map(decimal)),
                    _ => row.try_get_unchecked(at).map(|text: Option<&str>| text.map(Into::into)),
                })
            }
            Driver::MySql(connection) => {
                cells(query.fetch(connection), |row, at| match row.column(at).type_info().name() {
                    "BIT" => row.try_get_unchecked(at).map(|bits: Option<u64>| Some(bits?.to_string().into())),
                    "DECIMAL" => row.try_get_unchecked(at).map(|text: Option<&str>| text.map(decimal)),
                    "BINARY" => row.try_get_unchecked(at).map(|bytes: Option<Vec<u8>>| bytes.map(unpadded)),
                    _ => row.try_get_unchecked(at),
                })
            }
            Driver::Sqlite(connection) => cells(query.fetch(connection), |row, at| row.try_get_unchecked(at)),
        }
    }

    /// Runs a query from [`Dialect::by_name`]. A server gets the name as a bound value of a session variable, because a
    /// statement with parameters would answer in the binary protocol.
    pub async fn rows_named(&mut self, query: &str, name: &str) -> Result<Rows<'_>> {
        match self.driver {
            Driver::Postgres(ref mut connection) => {
                sqlx::query("SELECT set_config('flotilla.name', $1, true)").bind(name).execute(connection).await?;
                Ok(self.rows(query))
            }
            Driver::MySql(ref mut connection) => {
                sqlx::query("SET @query = ?, @name = ?").bind(query).bind(name).execute(connection).await?;
                Ok(self.rows("PREPARE lookup FROM @query; EXECUTE lookup USING @name"))
            }
            Driver::Sqlite(ref mut connection) => {
                let rows = sqlx::query(AssertSqlSafe(query)).bind(name.to_owned()).fetch(connection);
                Ok(cells(rows, |row, at| row.try_get_unchecked(at)))
            }
        }
    }

    pub async fn first_cells(&mut self, query: &str) -> Result<Vec<String>> {
        Ok(with_timeout(self.rows(query).map_ok(|cells| String::from_utf8_lossy(&cells[0]).into_owned()).try_collect())
            .await??)
    }
}

/// Appends a zero to a number with exactly three decimal places, so that the point in `1.500` is not later taken for a
/// thousands separator.
fn decimal(text: &str) -> Vec<u8> {
    let has_three_places = text.split_once('.').is_some_and(|(_, places)| places.len() == 3);
    [text, if has_three_places { "0" } else { "" }].concat().into()
}

/// Strips the trailing NUL padding from a MySQL `binary(n)` value that holds text. A value that is not text stays
/// unchanged, because a raw password digest may end with NUL bytes.
fn unpadded(bytes: Vec<u8>) -> Vec<u8> {
    let text = str::from_utf8(&bytes).ok().map(|text| text.trim_end_matches('\0'));
    text.filter(|text| !text.contains(char::is_control)).map(Vec::from).unwrap_or(bytes)
}

type Rows<'a> = BoxStream<'a, Result<Vec<Vec<u8>>, DriverError>>;
type Cell = sqlx::Result<Option<Vec<u8>>>;

fn cells<R: Row>(rows: BoxStream<'_, sqlx::Result<R>>, cell: fn(&R, usize) -> Cell) -> Rows<'_> {
    let all = move |row: R| (0..row.len()).map(|at| Ok(cell(&row, at)?.unwrap_or_default())).collect();
    rows.map(move |row| row.and_then(all).map_err(DriverError)).boxed()
}
