//! Corrects when and how the server compresses.
//!
//! `zlib@openssh.com` begins directly after the success of the login, and not at the client's next packet. OpenSSH
//! otherwise cannot read a refusal or an announcement that follows the success.
//!
//! A new key exchange keeps each direction's method. JSch lets a program compress only one direction.
//!
//! Level 1 of zlib-rs can enlarge data by an eighth. A packet then exceeds the 35,000 bytes of RFC 4253, section 6.1,
//! and curl and Node's ssh2 refuse it. From level 2 on, such data is sent as it is.

use crate::Edit;

pub const EDITS: &[Edit] = &[
    // This edit can go once russh compresses at level 2 or higher, or lets a server set the level. Test in
    // `jepsen/clients/test_packets.py`: `test_a_compressed_packet_stays_within_the_size_that_every_client_takes`.
    Edit {
        file: "compression.rs",
        find: "flate2::Compress::new(flate2::Compression::fast(), true)",
        with: "flate2::Compress::new(flate2::Compression::new(2), true)",
    },
    // The next three edits can go once russh compresses what `Handler::auth_succeeded` sends. Test in
    // `jepsen/clients/test_algorithms.py`: `test_a_client_with_compression_reads_why_it_is_refused`.
    Edit {
        file: "server/encrypted.rs",
        find: "handler.auth_succeeded(self).await?;",
        with: "self.begin_delayed_compression()?;
                    $0",
    },
    Edit {
        file: "server/encrypted.rs",
        find: "handler.auth_succeeded(self).await\n",
        with: "self.begin_delayed_compression()?;
                    $0",
    },
    Edit {
        file: "server/encrypted.rs",
        find: "    pub(crate) async fn process_packet<H: Handler + Send>(",
        with: "    fn begin_delayed_compression(&mut self) -> Result<(), Error> {
        // The success itself is not compressed.
        self.flush()?;
        if let Some(enc) = &mut self.common.encrypted
            && matches!(enc.state, EncryptedState::InitCompression)
        {
            if enc.server_compression.is_deferred() {
                enc.server_compression.init_compress(self.common.packet_writer.compress());
            }
            enc.state = EncryptedState::Authenticated;
        }
        Ok(())
    }

$0",
    },
    // russh's `CommonSession::newkeys` compresses with `client_compression`, which is right only for a client. This
    // edit can go once a server compresses with `server_compression` there, and decompresses with the other method.
    // `test_compression_outlasts_new_key_exchanges_and_can_be_turned_off` uses one method in both directions, so it
    // cannot show that. First add a case to `jepsen/clients/test_algorithms.py` that compresses only one direction.
    Edit {
        file: "server/mod.rs",
        find: "enc.last_rekey = Instant::now();",
        with: "$0
                                enc.server_compression.init_compress(common.packet_writer.compress());
                                enc.client_compression.init_decompress(&mut enc.decompress);",
    },
];
