//! Types that accept every value.
//!
//! A plan treats a value of the wrong type like a missing one, although Cargo would refuse it. A
//! stricter reader would break projects that earlier releases have built.
//!
//! These types continue after an error. They therefore need a parsed [`Value`], and not a stream.

use std::{collections::BTreeMap, ops::Deref};

use serde::{
    Deserialize, Deserializer,
    de::{DeserializeOwned, Error as _, Visitor},
};
use serde_json::Value;

/// Reads a value as `T`. Returns the default for a value of another type.
pub(crate) fn from_value<T: DeserializeOwned + Default>(value: &Value) -> T {
    or_default(value).unwrap_or_default()
}

/// Deserializes a table that counts as empty if it has another type.
pub(super) fn or_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Ok(Field::deserialize(deserializer)?.into_valid().unwrap_or_default())
}

/// The value of one key.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) enum Field<T> {
    #[default]
    Absent,
    /// The key exists, but its value has the wrong type.
    Invalid,
    Valid(T),
}

impl<T> Field<T> {
    pub(crate) fn get(&self) -> Option<&T> {
        match self {
            Self::Valid(value) => Some(value),
            Self::Absent | Self::Invalid => None,
        }
    }

    pub(crate) fn into_valid(self) -> Option<T> {
        match self {
            Self::Valid(value) => Some(value),
            Self::Absent | Self::Invalid => None,
        }
    }

    pub(crate) fn is_present(&self) -> bool {
        !matches!(self, Self::Absent)
    }

    /// Returns the key's other spelling if this one is absent. Serde's `alias` would refuse a table
    /// that has both.
    pub(super) fn or_alias<'f>(&'f self, alias: &'f Self) -> &'f Self {
        if self.is_present() { self } else { alias }
    }
}

impl Field<String> {
    pub(crate) fn as_str(&self) -> Option<&str> {
        self.get().map(String::as_str)
    }
}

impl Field<bool> {
    pub(crate) fn is_true(&self) -> bool {
        matches!(self, Self::Valid(true))
    }

    pub(crate) fn is_false(&self) -> bool {
        matches!(self, Self::Valid(false))
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Field<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(T::deserialize(StructsFromTables(deserializer)).map_or(Self::Invalid, Self::Valid))
    }
}

/// A deserializer that does not fill the fields of a struct from an array, as Serde otherwise does.
struct StructsFromTables<D>(D);

impl<'de, D: Deserializer<'de>> Deserializer<'de> for StructsFromTables<D> {
    type Error = D::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_any(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.0.deserialize_map(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_map(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct enum identifier ignored_any
    }
}

/// The strings in an array. Other elements are skipped.
#[derive(Clone, Default)]
pub(crate) struct Strings(Vec<String>);

impl Deref for Strings {
    type Target = [String];

    fn deref(&self) -> &[String] {
        &self.0
    }
}

impl<'de> Deserialize<'de> for Strings {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let elements: Vec<Field<String>> = or_default(deserializer)?;
        Ok(Self(elements.into_iter().filter_map(Field::into_valid).collect()))
    }
}

/// A table whose keys the author chooses. An entry of the wrong type has the default value.
#[derive(Default)]
pub(crate) struct Map<T>(BTreeMap<String, T>);

impl<T> Deref for Map<T> {
    type Target = BTreeMap<String, T>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<'de, T: Deserialize<'de> + Default> Deserialize<'de> for Map<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let fields: BTreeMap<String, Field<T>> = or_default(deserializer)?;
        let entries =
            fields.into_iter().map(|(key, field)| (key, field.into_valid().unwrap_or_default()));
        Ok(Self(entries.collect()))
    }
}

/// A table that can be abbreviated to a string, such as `"1.0"` for `{ version = "1.0" }`.
#[derive(Default)]
pub(crate) struct Shorthand<T>(T);

impl<T> Deref for Shorthand<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<'de, T: DeserializeOwned + Default + From<String>> Deserialize<'de> for Shorthand<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(match Value::deserialize(deserializer)? {
            Value::String(text) => T::from(text),
            table => from_value(&table),
        }))
    }
}

/// A table whose unknown keys matter too, because they are passed on or cause warnings.
#[derive(Clone, Default)]
pub(crate) struct WithJson<T> {
    known: T,
    json: serde_json::Map<String, Value>,
}

impl<T: DeserializeOwned + Default> WithJson<T> {
    pub(crate) fn new(json: serde_json::Map<String, Value>) -> Self {
        Self { known: T::deserialize(&json).unwrap_or_default(), json }
    }

    /// Returns all entries, including those that `T` has.
    pub(crate) fn json(&self) -> &serde_json::Map<String, Value> {
        &self.json
    }
}

impl<T> Deref for WithJson<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.known
    }
}

impl<'de, T: DeserializeOwned + Default> Deserialize<'de> for WithJson<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match Value::deserialize(deserializer)? {
            Value::Object(json) => Ok(Self::new(json)),
            _ => Err(D::Error::custom("expected a table")),
        }
    }
}

#[cfg(test)]
pub(super) fn from_toml<T: DeserializeOwned + Default>(text: &str) -> T {
    from_value(&toml::from_str(text).unwrap())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Default, PartialEq, Deserialize)]
    #[serde(default)]
    struct Named {
        name: Field<String>,
    }

    #[test]
    fn wrong_type_differs_from_absence() {
        let name = |text| from_toml::<Named>(text).name;
        assert_eq!(name("name = 'a'"), Field::Valid("a".into()));
        assert_eq!(name("other = 'a'"), Field::Absent);
        // JSON represents `nan` as null.
        for text in ["name = 1", "name = ['a']", "name.a = 'b'", "name = nan"] {
            assert_eq!(name(text), Field::Invalid, "{text}");
        }
    }

    #[test]
    fn array_is_no_table() {
        let tables: Map<Field<Named>> = from_toml("array = ['a']\ntable = {}");
        assert_eq!(tables["array"], Field::Invalid);
        assert_eq!(tables["table"], Field::Valid(Named::default()));
    }

    #[test]
    fn wrong_element_keeps_its_neighbours() {
        let lists: Map<Strings> = from_toml("mixed = ['a', 1, 'b']\ntext = 'a'");
        assert_eq!(*lists["mixed"], ["a", "b"]);
        assert!(lists["text"].is_empty());
    }

    #[test]
    fn unknown_keys_stay_in_json() {
        let table: WithJson<Named> = from_toml("other = 1\nname = 'a'");
        assert_eq!(table.name.as_str(), Some("a"));
        assert_eq!(Vec::from_iter(table.json().keys()), ["name", "other"]);
    }
}
