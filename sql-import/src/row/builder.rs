//! Builds a user's JSON from the cells of its row.

use anyhow::{Context, Result, bail, ensure};
use flotilla_auth::name;
use serde_json::{Value, json};

use super::{BoundField, MAX_USER_BYTES, User};
use crate::catalog::Key;
use crate::fields::{CellType, Field};
use crate::mapping::Mapping;
use crate::value::salt::Salt;
use crate::value::{self, date, home, keys, number, password, sftpgo, store};

pub(super) struct UserBuilder<'a> {
    mapping: &'a Mapping,
    name: String,
    record: Value,
    keys: Vec<String>,
    salt: Salt,
    start_folder: Option<String>,
    has_empty_home: bool,
    pub is_deleted: bool,
    pub user: User,
}

impl<'a> UserBuilder<'a> {
    pub fn new(mapping: &'a Mapping) -> Self {
        let record = json!({"permissions": {"/": ["*"]}});
        UserBuilder {
            mapping,
            name: String::new(),
            record,
            keys: Vec::new(),
            salt: Salt::default(),
            start_folder: None,
            has_empty_home: false,
            is_deleted: false,
            user: User::default(),
        }
    }

    pub fn take(&mut self, bound @ BoundField { field, rule, .. }: &BoundField, cell: &[u8]) -> Result<()> {
        ensure!(cell.len() <= MAX_USER_BYTES, "it is longer than 256 KiB");
        let text = || std::str::from_utf8(cell).map(str::trim).ok().context("it is not UTF-8");
        let unit = rule.unit.as_deref();
        match field.read_as {
            CellType::Name => {
                self.name = name::username(text()?).map_err(|error| anyhow::anyhow!(error.reason))?.into()
            }
            CellType::Deleted if rule.yes.is_empty() => self.is_deleted = value::is_set(text()?),
            CellType::Deleted => self.is_deleted = value::is_yes(text()?, &rule.yes)?,
            CellType::Salt => self.salt = Salt::read(cell, unit, self.mapping.salt_order)?,
            CellType::Password => self.password(cell)?,
            CellType::Keys => self.keys = keys::split_cell(text()?)?,
            CellType::Home => self.home(text()?)?,
            CellType::Shell if bound.disables(text()?)? => {
                self.user.notes.push(format!("disabled: its shell is {}", text()?));
                self.disable_if(true);
            }
            CellType::Enabled | CellType::Disabled | CellType::Shell => self.disable_if(bound.disables(text()?)?),
            CellType::DisabledUntil => self.disable_if(date::is_pending(text()?, unit, self.mapping.date_order)?),
            CellType::Date => self.expire_by(date::read(text()?, unit, self.mapping.date_order)?),
            CellType::Count => self.set(field, number::count(text()?)?),
            CellType::Size => self.set(field, number::size(text()?, unit)?),
            CellType::Rate => self.set(field, number::rate(text()?, unit)?),
            CellType::Permissions => self.set(field, sftpgo::permissions(text()?)?),
            CellType::Writable => self.read_only_if(!value::is_yes(text()?, &rule.yes)?),
            CellType::ReadOnly => self.read_only_if(!text()?.is_empty() && value::is_yes(text()?, &rule.yes)?),
            CellType::Filesystem => self.set(field, store::read(text()?, self.mapping)?),
            CellType::Filters => self.filters(field, text()?)?,
            CellType::Addresses if bound.disables(text()?)? => self.disable_if(true),
            CellType::Addresses => self.addresses(field, value::words(text()?)?),
            CellType::Text => self.set(field, text()?),
            CellType::Groups => self.set(field, sftpgo::memberships(text()?)?),
            CellType::Mounts => self.set(field, sftpgo::mounts(text()?, self.mapping)?),
            CellType::Created => self.created_at(text()?),
            CellType::Directory => self.record["filters"][field.name] = text()?.into(),
        }
        Ok(())
    }

    fn home(&mut self, text: &str) -> Result<()> {
        self.user.home = home::read(text, &self.name, &self.mapping.homes)?;
        self.has_empty_home = text.is_empty();
        if self.mapping.excludes("filters.start_directory") {
            return Ok(());
        }

        match home::start_folder(text, &self.name) {
            Ok(folder) => self.start_folder = folder,
            Err(why) => self.user.notes.push(format!("start folder left behind: {why}")),
        }
        Ok(())
    }

    fn created_at(&mut self, text: &str) {
        self.user.created_at = text.parse().ok();
        if self.user.created_at.is_none() && !text.is_empty() {
            self.user.notes.push("created_at is not in Unix milliseconds, so a reused name is not noticed".into());
        }
    }

    fn set(&mut self, field: &Field, value: impl Into<Value>) {
        let value = value.into();
        if !(value.is_null() || value == 0 || value == "") {
            self.record[field.name] = value;
        }
    }

    fn filters(&mut self, field: &Field, text: &str) -> Result<()> {
        let Some(mut filters) = sftpgo::filters(text, self.mapping)? else { return Ok(()) };
        let locks = [json!(["password", "publickey"]), json!(["publickey", "password"])];
        if filters.get("denied_login_methods").is_some_and(|denied| locks.contains(denied)) {
            self.user.notes.push("cannot log in: for two steps, deny keyboard-interactive too".into());
        }
        if filters.remove("recovery_codes").is_some_and(|codes| codes.get(0).is_some()) {
            self.user.notes.push("recovery codes are left behind".into());
        }
        filters
            .retain(|name, value| name != "totp_config" || !(value["enabled"].is_null() || value["enabled"] == false));
        self.set(field, filters);
        Ok(())
    }

    fn disable_if(&mut self, is_disabled: bool) {
        if is_disabled {
            self.user.is_disabled = true;
            self.record["status"] = 0.into();
        }
    }

    /// Sets the user's expiry to `ms`, unless the user already expires sooner. 0 means never and is ignored.
    fn expire_by(&mut self, ms: u64) {
        if ms != 0 && self.record["expiration_date"].as_u64().is_none_or(|other| ms < other) {
            self.user.is_expired = date::has_passed(ms);
            self.record["expiration_date"] = ms.into();
        }
    }

    fn read_only_if(&mut self, is_read_only: bool) {
        if is_read_only {
            sftpgo::make_read_only(&mut self.record["permissions"]);
        }
    }

    fn addresses(&mut self, field: &Field, networks: Vec<String>) {
        let allows_all = field.name == "allowed_ip" && networks == ["*"];
        if !networks.is_empty() && !allows_all {
            self.record["filters"][field.name] = networks.into();
        }
    }

    fn password(&mut self, cell: &[u8]) -> Result<()> {
        match password::read(cell, &self.mapping.password_formats, &self.salt) {
            Ok(password) => self.user.password = password,
            Err(why) if self.mapping.no_password_for_unknown => {
                self.user.notes.push(format!("password left behind: {why}"))
            }
            Err(why) => bail!("{why} (--no-password-for-unknown brings the user without it)"),
        }
        Ok(())
    }

    pub fn finish(self) -> Result<User> {
        let UserBuilder { mapping, name, mut record, mut keys, mut user, start_folder, has_empty_home, .. } = self;
        if let Some(template) = &mapping.keys {
            keys.extend(keys::read_path(template.replace("%username%", &name).as_ref())?);
        }
        let keys = keys::usable(&keys, &mut user.notes);
        if !keys.is_empty() {
            record["public_keys"] = keys.into();
        } else if user.password.is_none() && record["filters"]["checked_by"].as_str().is_none_or(str::is_empty) {
            user.notes.push("the row has no password and no key, so the user needs its own, or a sign-on".into());
        }
        user.store = store::place(&record["filesystem"]);
        user.home.take_if(|_| user.store.is_some());
        if has_empty_home && user.store.is_none() {
            // ProFTPD refuses such a row.
            user.notes
                .push("its home is empty, so it gets the folder of its name: `--require home_dir` refuses it".into());
        }
        user.has_secrets = user.store.is_some() || !record["filters"]["totp_config"].is_null();
        user.needs = Key::all_in(&record);
        if let Some(home) = &user.home {
            record["home_dir"] = home.as_str().into();
        }
        if let Some(folder) = start_folder
            && record["filters"]["start_directory"].as_str().is_none_or(str::is_empty)
        {
            record["filters"]["start_directory"] = folder.into();
        }
        record["username"] = name.into();
        let json = record.to_string();
        ensure!(json.len() <= MAX_USER_BYTES, "the user is longer than 256 KiB");
        let has_quota = record.get("quota_size").or(record.get("quota_files")).is_some();
        user.is_limited = has_quota
            || ["max_sessions", "upload_bandwidth", "download_bandwidth"]
                .iter()
                .any(|field| record.get(field).is_some());
        Ok(User { json, has_quota, writes: sftpgo::allow_changes(&record["permissions"]), ..user })
    }
}
