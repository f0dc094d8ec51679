//! Runs `flotilla probe`, and gives its report the output format and the exit code.

use std::process::ExitCode;

use flotilla_cli::{Globals, Output};
use flotilla_probe::ProbeArgs;

const CANNOT_BEGIN: u8 = 2;

pub fn run(arguments: ProbeArgs, globals: &Globals) -> ExitCode {
    let probe = flotilla_probe::run(arguments);
    let report = match crate::runtime().and_then(|runtime| crate::run_and_shut_down(runtime, probe)) {
        Ok(report) => report,
        Err(error) => {
            eprintln!("flotilla: {error:#}");
            return ExitCode::from(CANNOT_BEGIN);
        }
    };

    let printed = Output::preformatted(serde_json::json!(report), report.to_string()).print(globals.output);
    if report.ok { printed } else { ExitCode::FAILURE }
}
