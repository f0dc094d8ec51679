//! Lets the handler send and answer global requests of any name. OpenSSH's `UpdateHostKeys` consists of two.
//!
//! These edits can go once russh's server can do three things: send a global request of any name, as its client can
//! with `send_global_request`; answer an unknown request with data; and show the handler the session's identifier.
//! `node/ssh/src/handler/host_keys.rs` must then use those calls. Test in `jepsen/clients/test_host_keys.py`:
//! `test_openssh_learns_the_next_keys_and_forgets_the_retired_ones`.

use crate::Edit;

pub const EDITS: &[Edit] = &[
    Edit {
        file: "server/mod.rs",
        find: "    /// Called when authentication succeeds for a session.",
        with: "    /// Called for a global request that has no callback of its own. Returns the data of a successful reply, or
    /// `None` for a failure.
    #[allow(unused_variables)]
    fn global_request(
        &mut self,
        name: &str,
        data: &[u8],
        session: &mut Session,
    ) -> impl Future<Output = Result<Option<Vec<u8>>, Self::Error>> + Send {
        async { Ok(None) }
    }

$0",
    },
    Edit {
        file: "server/encrypted.rs",
        find: "_ => {
                        self.request_failure();",
        with: "name => {
                        let mut data = vec![0; r.remaining_len()];
                        map_err!(r.read(&mut data))?;
                        match handler.global_request(name, &data, self).await? {
                            Some(reply) => self.request_success_with(&reply),
                            None => self.request_failure(),
                        }",
    },
    Edit {
        file: "server/session.rs",
        find: "    /// Ping the client to verify there is still connectivity.",
        with: "    /// Returns the exchange hash of the first key exchange, which identifies the session.
    pub fn session_id(&self) -> &[u8] {
        self.common.encrypted.as_ref().map_or(&[], |enc| &enc.session_id)
    }

    /// Sends a global request that wants no reply.
    pub fn global_request(&mut self, name: &str, data: &[u8]) -> Result<(), Error> {
        if let Some(enc) = &mut self.common.encrypted {
            push_packet!(enc.write, {
                enc.write.push(msg::GLOBAL_REQUEST);
                name.encode(&mut enc.write)?;
                enc.write.push(0);
                enc.write.extend_from_slice(data);
            })
        }
        Ok(())
    }

    pub(crate) fn request_success_with(&mut self, data: &[u8]) {
        if std::mem::take(&mut self.common.wants_reply)
            && let Some(enc) = &mut self.common.encrypted
        {
            push_packet!(enc.write, {
                enc.write.push(msg::REQUEST_SUCCESS);
                enc.write.extend_from_slice(data);
            })
        }
    }

$0",
    },
];
