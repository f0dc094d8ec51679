//! A node's side of the quota escrow (`docs/protocol.md` 4 to 7) as a pure engine: `Book::on(Event) -> Vec<Action>`.
//!
//! It has no clock, lock or task. The ledger of `node/session` drives it in the product. The models and the random games drive it too.

mod book;
mod captures;
mod event;
mod key;
mod room;
mod unseen;
mod unsettled;

pub use book::Book;
pub use event::{Action, Errand, Event, QuotaRefused, Spender, Want};
pub use key::BookKey;
pub use room::FIRST_AHEAD;
pub use unsettled::Unsettled;
