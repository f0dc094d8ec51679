//! Records in SFTPGo's JSON. REST, dumps, imports and login hooks all use these forms.

pub(crate) mod body;
pub(crate) mod ip_lists;
pub(crate) mod known;
pub(crate) mod shape;
pub(crate) mod user;
