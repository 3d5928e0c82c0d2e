//! The catalogue of a package set, which replaces the list of its packages in format 3 (SPEC §26.2).

use protocol::{id::NarHash, output::Output};
use serde::{Deserialize, Serialize, Serializer as _};
use serde_json::{Value, json};

use super::{GroupError, PackageSet, Terms};

const ATTRIBUTES: &str = "attributes";
const CATALOGUE: &str = "catalogue";

/// [`PackageSet`] cannot get a further field, because programs construct that type. Its catalogue is
/// therefore kept as its only attribute, after a character with which no attribute can begin.
const MARK: char = '.';

/// The first page of a catalogue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Catalogue {
    /// The hash of the page.
    pub nar: NarHash,
    /// The size of the page.
    pub size: u64,
    /// The number of attributes that the members build.
    pub count: u64,
}

/// The entry of one attribute in a catalogue. The admins sign it, so no member can change it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Offer {
    /// `true` if the attribute selects one derivation, or one output.
    #[serde(rename = "package", skip_serializing_if = "std::ops::Not::not")]
    pub is_package: bool,
    /// `true` if the members build the attribute, with all packages below it.
    #[serde(rename = "built", skip_serializing_if = "std::ops::Not::not")]
    pub is_built: bool,
    /// The package for which this name is an alias. Only catalogues of Assize 0.6.0 have this field.
    #[serde(rename = "sameAs", skip_serializing_if = "Option::is_none")]
    pub same_as: Option<String>,
    /// The version, unless only a build can reveal it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// A summary for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The permissions that the program may ask for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub access: Vec<Value>,
    /// Further texts for people, such as the licence. They decide nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub about: Option<Value>,
}

/// The field of [`Offer::about`] with the package for which a name is an alias.
pub const ALIAS_OF: &str = "aliasOf";

impl Offer {
    /// Returns the package for which the admins call this name an alias. That is only for display.
    pub fn alias_of(&self) -> Option<&str> {
        self.same_as.as_deref().or_else(|| self.about.as_ref()?[ALIAS_OF].as_str())
    }
}

impl Catalogue {
    /// Returns the archive of the first page.
    pub fn page(&self) -> Output {
        Output { nar: self.nar, size: self.size }
    }

    fn to_attribute(self) -> String {
        format!("{MARK}{}", json!(self))
    }
}

#[doc(hidden)]
impl PackageSet {
    /// Returns `None` if the document lists the packages itself.
    pub fn catalogue(&self) -> Option<Catalogue> {
        let [only] = &self.attributes[..] else { return None };
        serde_json::from_str(only.strip_prefix(MARK)?).ok()
    }

    /// Returns the same set with a catalogue instead of its list.
    #[must_use]
    pub fn with_catalogue(&self, catalogue: Catalogue) -> Self {
        Self { attributes: vec![catalogue.to_attribute()], ..self.clone() }
    }

    /// Returns the number of attributes that the members build.
    pub fn count(&self) -> usize {
        self.catalogue().map_or(self.attributes.len(), |catalogue| catalogue.count as usize)
    }
}

/// Converts the sets in a body of format 3 to the fields of [`PackageSet`].
pub(super) fn decode(body: &mut Value) -> Result<(), GroupError> {
    for set in
        body["packages"].as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut)
    {
        let catalogue = set.remove(CATALOGUE).filter(Value::is_object).ok_or_else(invalid_set)?;
        let catalogue: Catalogue = serde_json::from_value(catalogue)?;
        if set.insert(ATTRIBUTES.into(), [catalogue.to_attribute()].into()).is_some() {
            return Err(invalid_set());
        }
    }
    Ok(())
}

fn invalid_set() -> GroupError {
    GroupError::Field {
        field: "packages",
        rule: "have a `catalogue` and no `attributes` in format 3",
    }
}

fn encode_set(set: &PackageSet) -> Value {
    json!({ "nar": set.nar, "size": set.size, "from": set.from, CATALOGUE: set.catalogue() })
}

/// Returns a body of format 3. People review it, so its fields keep the order of [`Terms`].
pub(super) fn encode(terms: &Terms, secret: Option<String>) -> serde_json::Result<Vec<u8>> {
    const FIELDS: &str = "format name number previous first expires admins threshold roster policy mirrors peers packages assize secret";

    let mut body = serde_json::to_value(terms)?;
    body["format"] = 3.into();
    body["packages"] = terms.packages.iter().map(encode_set).collect();
    body["secret"] = secret.into();

    let mut text = serde_json::Serializer::pretty(Vec::new());
    text.collect_map(FIELDS.split(' ').map(|field| (field, &body[field])))?;
    Ok(text.into_inner())
}
