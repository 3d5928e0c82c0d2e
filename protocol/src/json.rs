//! Parses JSON that people review, and rejects repeated fields. Otherwise, a reviewer could read
//! the first value of a field while the program uses the last.

use std::{collections::BTreeSet, fmt};

use serde::de::{self, Deserialize, DeserializeOwned, Deserializer, Visitor};

/// Like [`serde_json::from_str`], but fails if any object has a field twice.
pub fn from_str<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_str::<Unique>(text)?;
    serde_json::from_str(text)
}

/// Any JSON value in which no object repeats a field. The content is discarded.
struct Unique;

impl<'de> Deserialize<'de> for Unique {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

macro_rules! accept {
    ($($method:ident($($kind:ty)?)),*) => {
        $(fn $method<E>(self $(, _: $kind)?) -> Result<Self, E> { Ok(self) })*
    };
}

impl<'de> Visitor<'de> for Unique {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    accept!(visit_unit(), visit_bool(bool), visit_str(&str));
    accept!(visit_u64(u64), visit_i64(i64), visit_f64(f64));

    fn visit_seq<A: de::SeqAccess<'de>>(self, mut list: A) -> Result<Self, A::Error> {
        while list.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_map<A: de::MapAccess<'de>>(self, mut map: A) -> Result<Self, A::Error> {
        let mut fields = BTreeSet::<String>::new();
        while let Some((field, Self)) = map.next_entry()? {
            if let Some(field) = fields.replace(field) {
                return Err(de::Error::custom(format!("duplicate field `{field:.40}`")));
            }
        }
        Ok(self)
    }
}
