//! The commands that need no session. They describe the server, or set options of the connection.

use super::Control;
use crate::command::Command;
use crate::command::argument::{keyword, split_word};
use crate::config::TlsMode;
use crate::listing::Facts;
use crate::reply::{Outcome, Reply, require};

const WITHOUT_LOGIN: &str = "AUTH CLNT FEAT HELP MODE NOOP OPTS PASS PBSZ PROT QUIT STRU SYST TYPE USER";
const WITH_LOGIN: [&str; 2] = [
    "ABOR ALLO APPE CDUP CWD DELE EPRT EPSV LIST MDTM MFMT MKD MLSD MLST NLST PASV",
    "PORT PWD REST RETR RMD RNFR RNTO SITE SIZE STAT STOR STOU XCUP XCWD XMKD XPWD XRMD",
];
/// The maximum number of characters that are kept of a client's name for itself.
const MAX_CLIENT_NAME: usize = 100;

pub(super) fn needs_login(verb: &str) -> bool {
    WITH_LOGIN.iter().flat_map(|line| line.split(' ')).any(|known| known == verb)
}

impl Control<'_> {
    /// Runs a command that needs no session, or refuses an unknown one.
    pub(super) fn option(&mut self, Command { verb, argument }: &Command) -> Outcome {
        Ok(match (verb.as_str(), keyword(argument).as_str()) {
            ("NOOP", _) | ("MODE", "S") | ("STRU", "F") => Reply::new(200, "OK"),
            ("TYPE", kind @ ("I" | "L 8" | "L8" | "A" | "A N")) => {
                self.is_ascii = Some(kind.starts_with('A'));
                Reply::new(200, "files are transferred unchanged")
            }
            ("TYPE" | "MODE" | "STRU", "") => Reply::new(501, "an argument is missing"),
            ("TYPE" | "MODE" | "STRU", _) => Reply::new(504, "only TYPE I, TYPE A, MODE S and STRU F are supported"),
            ("PBSZ" | "PROT", _) if self.tls.is_none() => Reply::new(503, "send AUTH TLS first"),
            ("PBSZ", _) => Reply::new(200, "PBSZ=0"),
            ("PROT", level) => self.protect(level)?,
            ("CCC", _) => Reply::new(534, "the control connection stays encrypted"),
            ("OPTS", "UTF8" | "UTF8 ON" | "UTF8 OFF" | "UTF-8" | "UTF-8 ON") => Reply::new(200, "names are unchanged"),
            ("OPTS", _) => self.select_facts(argument)?,
            ("CLNT", _) => {
                let name = argument.escape_ascii().map(char::from).take(MAX_CLIENT_NAME);
                self.connection.set_client_version(name.collect());
                self.channel.parser.doubles_iac = self.connection.has(flotilla_session::Habit::DoublesIac);
                Reply::new(200, "OK")
            }
            ("FEAT", _) => self.features(),
            ("HELP", _) => Reply::list(214, "Commands", [WITHOUT_LOGIN].into_iter().chain(WITH_LOGIN)),
            ("SYST", _) => Reply::new(215, "UNIX Type: L8"),
            ("QUIT", _) => Reply::new(221, "goodbye"),
            ("ACCT", _) => Reply::new(202, "no account is needed"),
            ("HOST" | "LANG" | "REIN" | "SMNT", _) => Reply::new(502, format!("{verb} is not supported")),
            _ => Reply::new(500, "unknown command"),
        })
    }

    pub(super) fn requires_tls(&self) -> bool {
        matches!(self.listen.tls, TlsMode::Required | TlsMode::Implicit) || self.connection.login.requires_tls()
    }

    fn protect(&mut self, level: &str) -> Outcome {
        let unsupported = if matches!(level, "S" | "E") { 536 } else { 504 };
        require(matches!(level, "P" | "C"), unsupported, "only PROT P and PROT C are supported")?;
        require(level == "P" || !self.requires_tls(), 534, "data connections must use TLS: send PROT P")?;
        self.protects_data = level == "P";
        Ok(Reply::new(200, "OK"))
    }

    fn select_facts(&mut self, argument: &[u8]) -> Outcome {
        let (option, list) = split_word(argument);
        require(keyword(option) == "MLST", 501, "unknown option")?;
        self.facts = Facts::parse(list);
        Ok(Reply::new(200, format!("MLST OPTS {}", self.facts.selected()).trim_end()))
    }

    fn features(&self) -> Reply {
        let facts = format!("MLST {}", self.facts.offered());
        let mut features = vec!["CLNT", "EPSV", "MDTM", "MFMT", &facts, "PASV", "REST STREAM", "SIZE", "TVFS", "UTF8"];
        features.extend(self.allows_active().then_some("EPRT"));
        if self.listen.tls != TlsMode::Off {
            features.extend(["AUTH TLS", "PBSZ", "PROT"]);
        }
        Reply::list(211, "Features", features)
    }
}
