//! Confirmation of destructive steps.

use std::io::{IsTerminal, stderr, stdin};

use anyhow::{Result, ensure};

/// Prints the warning, and on a terminal requires the user to confirm. Scripts continue without a prompt.
pub fn confirm(warning: &str) -> Result<()> {
    eprintln!("warning: {warning}");
    if stdin().is_terminal() && stderr().is_terminal() {
        eprint!("Continue? [y/N] ");
        let mut answer = String::new();
        stdin().read_line(&mut answer)?;
        ensure!(["y", "yes"].contains(&answer.trim().to_lowercase().as_str()), "nothing is changed");
    }
    Ok(())
}
