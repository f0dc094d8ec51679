//! Counts the users that a plan's note is about, and names the first of them.

/// The number of users that one note names.
const MAX_NAMES: usize = 10;

/// It prints as `ann, bob and 5 more`.
#[derive(Default)]
pub struct UserList {
    count: usize,
    first: Vec<String>,
}

impl UserList {
    pub fn add(&mut self, username: &str) {
        self.count += 1;
        if self.first.len() < MAX_NAMES {
            self.first.push(username.to_owned());
        }
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }
}

impl std::fmt::Display for UserList {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.first.join(", "))?;
        if self.count > self.first.len() {
            write!(f, " and {} more", self.count - self.first.len())?;
        }
        Ok(())
    }
}
