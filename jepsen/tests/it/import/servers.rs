//! Temporary databases for the import tests. PostgreSQL and MariaDB run on loopback with a TLS certificate for
//! `localhost`, and SQLite uses a file.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use flotilla_jepsen::lab::Ports;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use tokio::process::{Child, Command};

use crate::sftpgo_client::run;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Postgres,
    MariaDb,
    Sqlite,
}

pub struct Database {
    kind: Kind,
    server: Option<Child>,
    pub port: u16,
    _ports: Ports,
    folder: tempfile::TempDir,
}

const POSTGRES: &str = "PATH=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1):$PATH; echo secret >password
    initdb -D data -U old -A scram-sha-256 --pwfile password -E UTF8 --locale C --no-sync
    exec postgres -D data -h 127.0.0.1 -p $PORT -k '' -F -c ssl=on -c ssl_cert_file=$PWD/server.pem -c ssl_key_file=$PWD/own.key";
const MARIADB: &str = "own=\"--no-defaults --datadir=$PWD/data --tmpdir=$PWD --innodb-log-file-size=4M --innodb-flush-log-at-trx-commit=0\"
    mariadb-install-db $own --skip-test-db
    echo \"CREATE DATABASE old CHARACTER SET utf8mb4;\nGRANT ALL ON *.* TO old IDENTIFIED BY 'secret' WITH GRANT OPTION;\" >first.sql
    exec /usr/sbin/mariadbd $own --bind-address=127.0.0.1 --port=$PORT --socket=$PWD/socket --pid-file=$PWD/pid --skip-name-resolve \
        --init-file=$PWD/first.sql --ssl-cert=$PWD/server.pem --ssl-key=$PWD/own.key --ssl-ca=$PWD/ca.pem";
const NOBODY: u32 = 65_534;

impl Database {
    pub async fn start(kind: Kind) -> Database {
        let (ports, folder) = (Ports::claim().unwrap(), tempfile::tempdir().unwrap());
        let mut database = Database { kind, server: None, port: 2022 + ports.offset, _ports: ports, folder };
        let script = match kind {
            Kind::Postgres => POSTGRES,
            Kind::MariaDb => MARIADB,
            Kind::Sqlite => return database,
        };
        database.make_certificates();
        let mut server = database.shell(&format!("exec >log 2>&1; umask 077; cat server.key >own.key; {script}"));
        // PostgreSQL does not run as root.
        if rustix::process::geteuid().is_root() {
            std::os::unix::fs::chown(database.folder.path(), Some(NOBODY), None).unwrap();
            server.uid(NOBODY).gid(NOBODY);
        }
        database.server = Some(server.spawn().unwrap());
        for _ in 0..600 {
            if database.try_sql("SELECT 1").await.is_ok() {
                return database;
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        panic!("{kind:?} does not start (make test-needs): {:?}", std::fs::read_to_string(database.file("log")));
    }

    fn make_certificates(&self) {
        let mut authority = CertificateParams::default();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        authority.distinguished_name.push(DnType::CommonName, "authority");
        let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap();
        let key = KeyPair::generate().unwrap();
        let server = CertificateParams::new(["localhost".to_owned()]).unwrap().signed_by(&key, &authority).unwrap();
        for (name, pem) in
            [("ca.pem", authority.pem()), ("server.pem", server.pem()), ("server.key", key.serialize_pem())]
        {
            std::fs::write(self.file(name), pem).unwrap();
            std::fs::set_permissions(self.file(name), PermissionsExt::from_mode(0o644)).unwrap();
        }
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("sh");
        command
            .args(["-ec", script])
            .current_dir(self.folder.path())
            .env("PORT", self.port.to_string())
            .stdin(Stdio::null());
        command
    }

    pub fn url(&self) -> String {
        match self.kind {
            Kind::Postgres => format!("postgres://old:secret@127.0.0.1:{}/postgres", self.port),
            Kind::MariaDb => format!("mysql://old:secret@127.0.0.1:{}/old", self.port),
            Kind::Sqlite => format!("sqlite:{}", self.file("old.db").display()),
        }
    }

    pub async fn sql(&self, statements: &str) {
        self.try_sql(statements).await.unwrap();
    }

    async fn try_sql(&self, statements: &str) -> anyhow::Result<String> {
        std::fs::write(self.file("next.sql"), statements)?;
        let client = match self.kind {
            Kind::Postgres => &format!("psql -qX -v ON_ERROR_STOP=1 {}", self.url()),
            Kind::MariaDb => {
                "mariadb --no-defaults -h 127.0.0.1 -P $PORT -u old -psecret --default-character-set=utf8mb4 old"
            }
            Kind::Sqlite => {
                "python3 -X utf8 -c 'import sqlite3, sys; sqlite3.connect(\"old.db\").executescript(sys.stdin.read())'"
            }
        };
        run(client, &mut self.shell(&format!("{client} <next.sql"))).await
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        use rustix::process::{Pid, Signal, kill_process};
        // PostgreSQL ends its children and frees its shared memory on SIGQUIT.
        let signal = if self.kind == Kind::Postgres { Signal::QUIT } else { Signal::KILL };
        if let Some(pid) = self.server.as_ref().and_then(Child::id).and_then(|pid| Pid::from_raw(pid as i32)) {
            let _ = kill_process(pid, signal);
        }
    }
}
