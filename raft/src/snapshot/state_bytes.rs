//! Converts a state to and from chunks of bytes, in the snapshot format of `flotilla_model`.

use std::io;

use flotilla_model::State;

pub fn chunks(state: &State) -> impl Iterator<Item = Vec<u8>> + '_ {
    state.to_snapshot()
}

/// Restores a state chunk by chunk. A read error ends it, and takes precedence over any decoding error.
pub fn restore(chunks: &mut dyn Iterator<Item = io::Result<Vec<u8>>>) -> io::Result<State> {
    let mut failed = None;
    let readable = chunks.map_while(|chunk| chunk.map_err(|error| failed = Some(error)).ok());
    let state = State::from_snapshot(readable);
    match failed {
        Some(error) => Err(error),
        None => state.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error)),
    }
}
