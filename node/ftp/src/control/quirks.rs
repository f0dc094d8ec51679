//! Reads a user's settings for the quirks of its client. A change holds from the next transfer on.

use flotilla_model::Cidr;

use super::client::Client;
use crate::config::UploadEnd;
use crate::line_ends::LineEnds;
use crate::reply::{Outcome, require};

impl Client<'_, '_> {
    pub fn upload_end(&self) -> UploadEnd {
        match self.session.rules().ftp_upload_end.as_str() {
            "any" => UploadEnd::Any,
            "" => self.control.shared.config.upload_end,
            _ => UploadEnd::Careful,
        }
    }

    pub fn requires_tls_reuse(&self) -> bool {
        match self.session.rules().ftp_tls_reuse.as_str() {
            "" => self.control.shared.config.require_reuse,
            reuse => reuse != "optional",
        }
    }

    pub fn converts_line_ends(&self) -> bool {
        let is_ascii = self.control.is_ascii;
        match self.session.rules().ftp_ascii.as_str() {
            "on" => is_ascii != Some(false),
            "on-request" => is_ascii == Some(true),
            _ => false,
        }
    }

    /// Returns the converter for a transfer from `offset` on, if it needs one. A converted file has other offsets.
    pub fn line_ends(&self, offset: u64) -> Outcome<Option<LineEnds>> {
        let converts = self.converts_line_ends();
        require(!converts || offset == 0, 554, "a transfer cannot resume in ASCII mode: send TYPE I, or start anew")?;
        Ok(converts.then(LineEnds::default))
    }

    /// Returns the ranges from which a data connection may come, besides the client's own address.
    pub fn data_addresses(&self) -> Vec<Cidr> {
        self.session.rules().ftp_data_addresses.iter().filter_map(|range| range.parse().ok()).collect()
    }
}
