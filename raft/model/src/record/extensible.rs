//! Lets a record gain fields although postcard encodes by position.
//!
//! A record whose added fields all have their defaults keeps its first encoding, and so its state hash. Any other
//! record writes a marker in the place of one text field, then the added fields, then that text. The marker is not
//! UTF-8, so no text equals it.

use serde::de::{DeserializeOwned, Error, SeqAccess};

const MARKER: [u8; 1] = [0xFF];

/// A text field whose place the marker can take.
pub(crate) trait Text: DeserializeOwned {
    /// A type with the same encoding that also accepts invalid UTF-8.
    type Bytes: serde::Serialize + DeserializeOwned + PartialEq;
    fn marker() -> Self::Bytes;
    fn from_bytes(bytes: Self::Bytes) -> Result<Self, std::string::FromUtf8Error>;
}

impl Text for String {
    type Bytes = Vec<u8>;
    fn marker() -> Vec<u8> {
        MARKER.into()
    }
    fn from_bytes(bytes: Vec<u8>) -> Result<Self, std::string::FromUtf8Error> {
        String::from_utf8(bytes)
    }
}

impl Text for Option<String> {
    type Bytes = Option<Vec<u8>>;
    fn marker() -> Self::Bytes {
        Some(MARKER.into())
    }
    fn from_bytes(bytes: Self::Bytes) -> Result<Self, std::string::FromUtf8Error> {
        bytes.map(String::from_utf8).transpose()
    }
}

pub(crate) fn marker_for<T: Text>(_field: &T) -> T::Bytes {
    T::marker()
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

pub(crate) fn next<'de, T: serde::Deserialize<'de>, A: SeqAccess<'de>>(values: &mut A) -> Result<T, A::Error> {
    values.next_element()?.ok_or_else(|| A::Error::custom("a record is cut short"))
}

/// Reads the added fields and the text field.
pub(crate) fn added_and_text<'de, E: Default + DeserializeOwned, T: Text, A: SeqAccess<'de>>(
    values: &mut A,
) -> Result<(E, T), A::Error> {
    let bytes: T::Bytes = next(values)?;
    if bytes == T::marker() {
        return next(values);
    }
    Ok((E::default(), T::from_bytes(bytes).map_err(A::Error::custom)?))
}

/// Implements serde for a record, from its first fields in stored order. The brackets hold the text field and the added
/// fields.
macro_rules! extensible {
    ($record:ident: $($before:ident)* [$text:ident + $($added:ident)+] $($after:ident)*) => {
        const _: () = {
            use serde::ser::SerializeTuple;
            use $crate::record::extensible as ext;

            impl serde::Serialize for $record {
                fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                    // postcard stores no length for a tuple.
                    let mut values = to.serialize_tuple(0)?;
                    $(values.serialize_element(&self.$before)?;)*
                    if $(!ext::is_default(&self.$added))||+ {
                        values.serialize_element(&(ext::marker_for(&self.$text), $(&self.$added),+))?;
                    }
                    values.serialize_element(&self.$text)?;
                    $(values.serialize_element(&self.$after)?;)*
                    values.end()
                }
            }

            struct Visitor;

            impl<'de> serde::de::Visitor<'de> for Visitor {
                type Value = $record;

                fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                    f.write_str(stringify!($record))
                }

                fn visit_seq<A: serde::de::SeqAccess<'de>>(self, mut values: A) -> Result<$record, A::Error> {
                    $(let $before = ext::next(&mut values)?;)*
                    let (($($added,)+), $text) = ext::added_and_text(&mut values)?;
                    $(let $after = ext::next(&mut values)?;)*
                    Ok($record { $($before,)* $text, $($added,)+ $($after,)* })
                }
            }

            impl<'de> serde::Deserialize<'de> for $record {
                fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                    from.deserialize_tuple(usize::MAX, Visitor)
                }
            }
        };
    };
}

pub(crate) use extensible;
