//! Builds a configuration file that holds only chosen values, so that later versions can change the defaults.

use std::net::SocketAddr;

use toml::{Table, Value};

const HEAD: &str = "# `flotilla config show` prints all settings, and `flotilla config check` checks this file.\n";

/// Keys are dotted, as in `sftp.listen`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NewFile(Table);

impl NewFile {
    pub fn get(&self, key: &str) -> Option<&Value> {
        let mut names = key.split('.');
        let top = self.0.get(names.next()?)?;
        names.try_fold(top, |value, name| value.get(name))
    }

    pub fn has(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    pub fn set(&mut self, key: &str, value: impl Into<Value>) {
        let mut table = &mut self.0;
        let mut rest = key;
        while let Some((section, below)) = rest.split_once('.') {
            let inner = table.entry(section).or_insert_with(|| Table::new().into());
            table = inner.as_table_mut().expect("no key is both a value and a section");
            rest = below;
        }
        table.insert(rest.to_owned(), value.into());
    }

    /// Adds an item to a list.
    pub fn push(&mut self, key: &str, item: impl Into<Value>) {
        let mut items = self.get(key).and_then(Value::as_array).cloned().unwrap_or_default();
        items.push(item.into());
        self.set(key, items);
    }

    pub fn text(&self) -> String {
        format!("{HEAD}\n{}", self.0)
    }
}

/// Returns an item for `sftp.listen` or `ftp.listen`.
pub fn listener(address: SocketAddr) -> Table {
    Table::from_iter([("address".to_owned(), address.to_string().into())])
}

/// Returns an item for `storage`.
pub fn storage_folder(name: &str, path: &str) -> Table {
    Table::from_iter([("name".to_owned(), name.into()), ("path".to_owned(), path.into())])
}
