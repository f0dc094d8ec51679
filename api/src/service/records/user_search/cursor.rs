//! The page token of a search. It holds a position and no rights, so any node can continue from it.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use flotilla_model::Username;
use sha2::{Digest, Sha256};

use super::UserQuery;

/// The position after which a search continues.
#[derive(Debug)]
pub(super) struct Cursor {
    pub name: Username,
    /// The user's rank, in an order other than by name.
    pub rank: u64,
    /// The number of users that were searched up to here.
    pub searched: usize,
    /// The number of matches up to here.
    pub matched: usize,
}

impl Cursor {
    pub fn encode(&self, query: &UserQuery) -> String {
        let Cursor { name, rank, searched, matched } = self;
        URL_SAFE_NO_PAD.encode(format!("{}:{rank}:{searched}:{matched}:{name}", digest(query)))
    }

    /// Decodes the query's token. Returns `None` if it is malformed or belongs to another search.
    pub fn decode(query: &UserQuery) -> Option<Cursor> {
        let text = String::from_utf8(URL_SAFE_NO_PAD.decode(&query.page_token).ok()?).ok()?;
        let [search, rank, searched, matched, name] = text.splitn(5, ':').collect::<Vec<_>>()[..] else { return None };
        let count = |text: &str| text.parse::<u32>().ok().map(|count| count as usize);
        let (name, rank) = (Username::parse(name).ok()?, rank.parse().ok()?);
        (search == digest(query)).then_some(Cursor { name, rank, searched: count(searched)?, matched: count(matched)? })
    }
}

fn digest(query: &UserQuery) -> String {
    hex::encode(&Sha256::digest(format!("{}:{}", query.sort, query.filter))[..4])
}
