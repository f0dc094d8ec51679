//! Tells the handler which algorithms the first key exchange has chosen. Sessions record them for every client.
//!
//! These edits can go once `server::Handler` gets the negotiated `Names`, as `client::Handler::kex_done` does.
//! `node/ssh/src/handler.rs` must then use that callback. Test in `jepsen/clients/test_algorithms.py`:
//! `test_a_session_shows_its_algorithms`.

use crate::Edit;

pub const EDITS: &[Edit] = &[
    Edit {
        file: "server/mod.rs",
        find: "    /// Called when authentication succeeds for a session.",
        with: "    /// Called after the first key exchange.
    #[allow(unused_variables)]
    fn negotiated(&mut self, names: &crate::Names) {}

$0",
    },
    Edit {
        file: "server/mod.rs",
        find: "// This is the initial kex",
        with: "$0
                        handler.negotiated(&newkeys.names);",
    },
];
