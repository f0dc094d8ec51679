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
    Edit {
        file: "compression.rs",
        find: "flate2::Compress::new(flate2::Compression::fast(), true)",
        with: "flate2::Compress::new(flate2::Compression::new(2), true)",
    },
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
    Edit {
        file: "server/mod.rs",
        find: "enc.last_rekey = Instant::now();",
        with: "$0
                                enc.server_compression.init_compress(common.packet_writer.compress());
                                enc.client_compression.init_decompress(&mut enc.decompress);",
    },
];
