//! The fields of a query string or a form.

/// The field that proves that a form was made for the present login.
pub const CSRF: &str = "csrf";

/// Named values in their original order. A name may repeat.
#[derive(Clone, Default)]
pub struct Fields(Vec<(String, String)>);

impl Fields {
    pub fn decode(encoded: &[u8]) -> Fields {
        Fields(form_urlencoded::parse(encoded).into_owned().collect())
    }

    pub fn encode(&self) -> String {
        form_urlencoded::Serializer::new(String::new()).extend_pairs(self.iter()).finish()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Returns the first value of a field, or "" if it is absent.
    pub fn get(&self, name: &str) -> &str {
        self.iter().find(|(known, _)| *known == name).map_or("", |(_, value)| value)
    }

    pub fn all(&self, name: &str) -> Vec<&str> {
        self.iter().filter(|(known, _)| *known == name).map(|(_, value)| value).collect()
    }

    /// Returns whether a field has a value that is not empty.
    pub fn has(&self, name: &str) -> bool {
        !self.get(name).is_empty()
    }

    pub fn push(&mut self, name: &str, value: impl ToString) {
        self.0.push((name.to_owned(), value.to_string()));
    }

    /// Replaces all values of a field.
    pub fn set(&mut self, name: &str, value: impl ToString) {
        self.0.retain(|(known, _)| known != name);
        self.push(name, value);
    }

    pub fn without(&self, names: &[&str]) -> Fields {
        self.iter().filter(|(name, _)| !names.contains(name)).collect()
    }
}

impl<N: ToString, V: ToString> FromIterator<(N, V)> for Fields {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Fields {
        Fields(pairs.into_iter().map(|(name, value)| (name.to_string(), value.to_string())).collect())
    }
}
