//! Warns before a step that loses something.

use std::io::{IsTerminal, stderr, stdin};

use anyhow::{Result, ensure};

/// Prints the warning. A person at a terminal must then agree. A script goes on.
pub fn confirm(warning: &str) -> Result<()> {
    eprintln!("warning: {warning}");
    if stdin().is_terminal() && stderr().is_terminal() {
        eprint!("Go on? [y/N] ");
        let mut answer = String::new();
        stdin().read_line(&mut answer)?;
        ensure!(["y", "yes"].contains(&answer.trim().to_lowercase().as_str()), "nothing is changed");
    }
    Ok(())
}
