//! Makes the URL of SFTPGo's database, as `flotilla import sql` reads it.

use anyhow::{Context, Result};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::translate::settings::Settings;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// How one kind of server names the parts of its URL.
struct Dialect {
    scheme: &'static str,
    /// The parameter for a Unix socket.
    socket: &'static str,
    /// The parameters for the TLS mode, the CA, the client's certificate and its key.
    tls: [&'static str; 4],
    /// The TLS modes, in the order of SFTPGo's `sslmode`.
    modes: &'static [&'static str],
}

const POSTGRES: Dialect = Dialect {
    scheme: "postgres",
    socket: "host",
    tls: ["sslmode", "sslrootcert", "sslcert", "sslkey"],
    modes: &["disable", "require", "verify-ca", "verify-full", "prefer", "allow"],
};
const MYSQL: Dialect = Dialect {
    scheme: "mysql",
    socket: "socket",
    tls: ["ssl-mode", "ssl-ca", "ssl-cert", "ssl-key"],
    modes: &["DISABLED", "VERIFY_IDENTITY", "REQUIRED", "PREFERRED"],
};

#[derive(Default)]
struct Database {
    host: String,
    port: u16,
    name: String,
    user: String,
    password: String,
    /// The values of [`Dialect::tls`].
    tls: [Option<String>; 4],
}

/// Returns `None` for a driver or a connection string that the import cannot use.
pub fn url(settings: &mut Settings, driver: &str) -> Result<Option<String>> {
    let dialect = if driver == "mysql" { &MYSQL } else { &POSTGRES };
    let fields = of_fields(settings, dialect)?;
    let connection = settings.text("data_provider.connection_string");

    let database = match (driver, connection) {
        ("sqlite", None) => return Ok(Some(format!("sqlite:{}", settings.absolute(&fields.name)))),
        ("sqlite", Some(text)) => {
            let file = text.trim_start_matches("file:").split('?').next().unwrap_or_default();
            return Ok(Some(format!("sqlite:{}", settings.absolute(file))));
        }
        ("postgresql" | "mysql", None) => Some(fields),
        ("postgresql", Some(text)) if text.starts_with("postgres") => {
            // The import needs a host, even if a parameter names a socket.
            return Ok(Some(text.replacen("@/", "@localhost/", 1)));
        }
        ("postgresql", Some(text)) => of_postgres_words(&text),
        ("mysql", Some(text)) => of_mysql_name(&text),
        _ => None,
    };
    Ok(database.map(|database| database.url(dialect)))
}

fn of_fields(settings: &mut Settings, dialect: &Dialect) -> Result<Database> {
    let number: usize = settings.number("data_provider.sslmode")?.unwrap_or(0);
    let mode = dialect.modes.get(number).with_context(|| format!("data_provider.sslmode: {number} is not a mode"))?;

    let mut password = settings.text("data_provider.password").unwrap_or_default();
    if let Some(saved) = settings.content("data_provider.password_file")? {
        password = saved.trim().to_owned();
    }

    Ok(Database {
        host: settings.text("data_provider.host").unwrap_or_default(),
        port: settings.number("data_provider.port")?.unwrap_or(0),
        name: settings.text("data_provider.name").unwrap_or("sftpgo.db".to_owned()),
        user: settings.text("data_provider.username").unwrap_or_default(),
        password,
        tls: [
            Some((*mode).to_owned()),
            settings.path("data_provider.root_cert"),
            settings.path("data_provider.client_cert"),
            settings.path("data_provider.client_key"),
        ],
    })
}

/// Reads `host=HOST dbname='NAME' …`.
fn of_postgres_words(text: &str) -> Option<Database> {
    // PostgreSQL and a shell read these two characters differently.
    if text.contains(['\\', '"']) {
        return None;
    }

    let mut database = Database::default();
    for word in shlex::split(text)? {
        let (name, value) = word.split_once('=')?;
        let value = value.to_owned();
        match name {
            "host" => database.host = value,
            "port" => database.port = value.parse().ok()?,
            "dbname" => database.name = value,
            "user" => database.user = value,
            "password" => database.password = value,
            "connect_timeout" => {}
            _ => database.tls[POSTGRES.tls.iter().position(|known| *known == name)?] = Some(value),
        }
    }
    Some(database)
}

/// Reads `USER:PASSWORD@tcp(HOST:PORT)/NAME?tls=MODE`.
fn of_mysql_name(text: &str) -> Option<Database> {
    let (login, rest) = text.rsplit_once("@tcp(")?;
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (address, rest) = rest.split_once(")/")?;
    let (host, port) = address.rsplit_once(':').unwrap_or((address, "0"));
    let (name, parameters) = rest.split_once('?').unwrap_or((rest, ""));

    let tls = parameters.split('&').find_map(|parameter| parameter.strip_prefix("tls=")).unwrap_or("false");
    let mode = ["false", "true", "skip-verify", "preferred"].iter().position(|known| *known == tls)?;
    Some(Database {
        host: host.trim_matches(['[', ']']).to_owned(),
        port: port.parse().ok()?,
        name: name.to_owned(),
        user: user.to_owned(),
        password: password.to_owned(),
        tls: [Some(MYSQL.modes[mode].to_owned()), None, None, None],
    })
}

impl Database {
    fn url(&self, dialect: &Dialect) -> String {
        let escaped = |text| utf8_percent_encode(text, ESCAPED);

        let mut parameters = Vec::new();
        for (name, value) in dialect.tls.iter().zip(&self.tls) {
            parameters.extend(value.as_deref().map(|value| format!("{name}={}", escaped(value))));
        }

        // PostgreSQL takes a list of hosts, each with an optional port. The import reads from the first.
        let host = self.host.split(',').next().unwrap_or_default().trim();
        let mut address = host.to_owned();
        if host.starts_with('/') {
            parameters.push(format!("{}={}", dialect.socket, escaped(host)));
        }
        if host.is_empty() || host.starts_with('/') {
            address = "localhost".to_owned();
        } else if host.parse::<std::net::Ipv6Addr>().is_ok() {
            address = format!("[{host}]");
        }
        if self.port > 0 && (!address.contains(':') || address.ends_with(']')) {
            address += &format!(":{}", self.port);
        }

        let login = format!("{}:{}", escaped(&self.user), escaped(&self.password));
        format!("{}://{login}@{address}/{}?{}", dialect.scheme, escaped(&self.name), parameters.join("&"))
    }
}
