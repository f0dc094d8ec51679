//! Reads a join token from a file or from standard input.

use std::io::{BufRead, IsTerminal, Read};
use std::path::Path;

use anyhow::{Context, Result};
use flotilla_api::join_token::JoinToken;

/// The read limit for a token file. A token has a few hundred bytes.
const MAX_FILE_BYTES: u64 = 64 * 1024;

/// Reads a token from a file, or from standard input for `-`.
pub fn read(file: &Path) -> Result<JoinToken> {
    let of_file = || format!("join token in {}", file.display());
    let bytes = bytes(file).with_context(of_file)?;
    let text = flotilla_auth::text::decode(&bytes).with_context(of_file)?;
    JoinToken::parse(&text).with_context(of_file)
}

fn bytes(file: &Path) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if file != Path::new("-") {
        std::fs::File::open(file)?.take(MAX_FILE_BYTES).read_to_end(&mut bytes)?;
        return Ok(bytes);
    }
    let input = std::io::stdin().lock();
    // On a terminal, a pasted token ends with a newline rather than EOF.
    let by_hand = input.is_terminal();
    let mut input = input.take(MAX_FILE_BYTES);
    if by_hand {
        input.read_until(b'\n', &mut bytes)?
    } else {
        input.read_to_end(&mut bytes)?
    };
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_read_back_and_a_damaged_one_is_named() {
        let token = JoinToken::new("c".into(), [7; 32], vec!["127.0.0.1:8082".into()]);
        let text = token.text();
        assert!(JoinToken::parse(&text).unwrap() == token);
        let cut = &text[..text.len() - 3];
        assert!(format!("{:#}", JoinToken::parse(cut).err().unwrap()).contains("damaged"));
        assert!(format!("{:#}", JoinToken::parse("abc").err().unwrap()).contains("not a join token"));
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), format!("{text}\n")).unwrap();
        assert!(read(file.path()).unwrap() == token);
        std::fs::write(file.path(), cut).unwrap();
        let message = format!("{:#}", read(file.path()).err().unwrap());
        assert!(message.contains("damaged") && message.contains(&*file.path().to_string_lossy()), "{message}");
        assert!(!message.contains(cut), "the token is a secret");
    }
}
