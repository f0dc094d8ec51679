//! Converts the line ends of a transfer in ASCII mode. Files have LF, and the network has CR LF. A lone CR stays.

/// Converts one transfer, piece by piece.
#[derive(Default)]
pub(crate) struct LineEnds {
    /// Whether the last piece ended with CR.
    after_cr: bool,
}

impl LineEnds {
    /// Puts CR before each LF that has none.
    pub fn encode(&mut self, piece: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(piece.len() + piece.len() / 16);
        for byte in piece.iter().copied() {
            if byte == b'\n' && !self.after_cr {
                out.push(b'\r');
            }
            out.push(byte);
            self.after_cr = byte == b'\r';
        }
        out
    }

    /// Removes the CR before each LF. A CR at the end of a piece waits for the next. An empty piece ends the data.
    pub fn decode(&mut self, piece: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(piece.len() + 1);
        if piece.is_empty() && std::mem::take(&mut self.after_cr) {
            out.push(b'\r');
        }
        for byte in piece.iter().copied() {
            if self.after_cr && byte != b'\n' {
                out.push(b'\r');
            }
            self.after_cr = byte == b'\r';
            if !self.after_cr {
                out.push(byte);
            }
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(959), ..ProptestConfig::default() })]

        #[test]
        fn only_line_ends_change_however_the_data_is_split(text in "[a\r\n]{0,30}", step in 1..8_usize) {
            let convert = |with: fn(&mut LineEnds, &[u8]) -> Vec<u8>| {
                let (mut state, pieces) = (LineEnds::default(), text.as_bytes().chunks(step).chain([&[][..]]));
                String::from_utf8(pieces.flat_map(|piece| with(&mut state, piece)).collect()).unwrap()
            };
            let stored = text.replace("\r\n", "\n");
            prop_assert_eq!(convert(LineEnds::encode), stored.replace('\n', "\r\n"));
            prop_assert_eq!(convert(LineEnds::decode), stored);
        }
    }
}
