//! The sources of records besides admins: imports, dumps and directories. They change records through the service.

pub mod directories;
pub mod dumps;
pub mod imports;
