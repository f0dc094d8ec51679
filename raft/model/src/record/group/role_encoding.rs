//! Encodes a role, which has gained fields twice. Each addition follows a marker of its own, as in `extensible`.

use serde::de::{Error, SeqAccess, Visitor};
use serde::ser::SerializeTuple;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::RoleSpec;
use crate::record::extensible::{Text, added_and_text, is_default, next};

impl Serialize for RoleSpec {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let RoleSpec { description, ceilings, may_grant_portal } = self;

        // postcard stores no length for a tuple.
        let mut values = to.serialize_tuple(0)?;
        if !is_default(ceilings) || !may_grant_portal.is_empty() {
            values.serialize_element(&(String::marker(), ceilings))?;
        }
        if !may_grant_portal.is_empty() {
            values.serialize_element(&(String::marker(), may_grant_portal))?;
        }
        values.serialize_element(description)?;
        values.end()
    }
}

impl<'de> Deserialize<'de> for RoleSpec {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_tuple(usize::MAX, RoleVisitor)
    }
}

struct RoleVisitor;

impl<'de> Visitor<'de> for RoleVisitor {
    type Value = RoleSpec;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RoleSpec")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut values: A) -> Result<RoleSpec, A::Error> {
        let first: Vec<u8> = next(&mut values)?;
        if first != String::marker() {
            let description = String::from_utf8(first).map_err(A::Error::custom)?;
            return Ok(RoleSpec { description, ..RoleSpec::default() });
        }

        let ceilings = next(&mut values)?;
        let (may_grant_portal, description) = added_and_text(&mut values)?;
        Ok(RoleSpec { description, ceilings, may_grant_portal })
    }
}
