//! The SQL differences between PostgreSQL, MySQL and SQLite.

pub(super) struct Dialect {
    quote: &'static str,
    /// The statements that begin a read-only snapshot transaction.
    pub snapshot: &'static str,
    pub tables: &'static str,
    /// The SQL aggregate expression that concatenates a column's values, separated by newlines. `{}` stands for the
    /// column.
    lines_of: &'static str,
    /// The condition that the column `{}` holds the name that `Database::rows_named` binds.
    is_named: &'static str,
    /// Returns the expression that truncates a cell of this type, or `None` if the type is always short.
    pub truncate: fn(cell: &str, kind: &str, length: usize) -> Option<String>,
    /// The connection URL parameters that the driver supports, separated by spaces. URLs are checked against this list,
    /// because the driver would silently ignore a misspelt `sslmode` and skip certificate verification.
    pub parameters: &'static str,
}

pub(super) const POSTGRES: Dialect = Dialect {
    quote: "\"",
    snapshot: "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL bytea_output = hex",
    tables: "SELECT table_schema || '.' || table_name FROM information_schema.tables \
        WHERE table_schema NOT IN ('pg_catalog', 'information_schema') ORDER BY 1 LIMIT 50",
    is_named: "{}::text = current_setting('flotilla.name')",
    lines_of: "string_agg({}, chr(10))",
    truncate: |cell, kind, length| match kind {
        "BYTEA" => Some(format!("substr({cell}, 1, {length})")),
        "TEXT" | "VARCHAR" | "JSON" | "JSONB" | "TEXT[]" | "VARCHAR[]" | "xml" | "citext" => {
            Some(format!("substr({cell}::text, 1, {length})"))
        }
        _ => None,
    },
    parameters: "sslmode sslrootcert sslcert sslkey ssl-mode ssl-ca ssl-cert ssl-key host hostaddr port dbname user password application_name options",
};

pub(super) const MYSQL: Dialect = Dialect {
    quote: "`",
    // GROUP_CONCAT truncates at 1 KiB by default.
    snapshot: "SET SESSION group_concat_max_len = 1048576; SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY; \
        START TRANSACTION WITH CONSISTENT SNAPSHOT",
    tables: "SELECT table_name FROM information_schema.tables WHERE table_schema = DATABASE() ORDER BY 1 LIMIT 50",
    is_named: "{} = ?",
    lines_of: "GROUP_CONCAT({} SEPARATOR '\n')",
    truncate: |cell, kind, length| {
        ["TEXT", "BLOB", "JSON"].iter().any(|long| kind.ends_with(long)).then(|| format!("LEFT({cell}, {length})"))
    },
    parameters: "ssl-mode ssl-ca ssl-cert ssl-key sslmode sslca sslcert sslkey socket charset collation timezone",
};

pub(super) const SQLITE: Dialect = Dialect {
    quote: "\"",
    snapshot: "PRAGMA query_only = ON; BEGIN",
    tables: "SELECT name FROM sqlite_master WHERE type IN ('table', 'view') ORDER BY 1 LIMIT 50",
    is_named: "{} = ?",
    lines_of: "group_concat({}, char(10))",
    // SQLite runs in this process. `octet_length` does not load the cell, and `substr` would.
    truncate: |cell, _, length| Some(format!("iif(octet_length({cell}) > {length}, zeroblob({length}), {cell})")),
    parameters: "immutable mode",
};

impl Dialect {
    /// Quotes and escapes an identifier, or both parts of `schema.name`.
    pub fn quoted(&self, name: &str) -> String {
        Vec::from_iter(name.split('.').map(|part| self.identifier(part))).join(".")
    }

    fn identifier(&self, name: &str) -> String {
        let quote = self.quote;
        [quote, &name.replace(quote, &quote.repeat(2)), quote].concat()
    }

    /// Narrows a query to some of its columns.
    pub fn only_columns<'a>(&self, query: &str, columns: impl Iterator<Item = &'a String>) -> String {
        let columns = Vec::from_iter(columns.map(|column| self.identifier(column))).join(", ");
        format!("SELECT {columns} FROM ({}\n) flotilla_all", query.trim_end().trim_end_matches(';'))
    }

    /// Narrows a query to the rows whose `column` holds one name. The name is not part of the text.
    pub fn by_name(&self, query: &str, column: &str) -> String {
        let condition = self.is_named.replace("{}", &self.quoted(column));
        format!("SELECT * FROM ({}\n) flotilla_all WHERE {condition}", query.trim_end().trim_end_matches(';'))
    }

    pub fn lines_of(&self, column: &str) -> String {
        self.lines_of.replace("{}", &self.quoted(column))
    }
}
