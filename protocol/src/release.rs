//! Releases: statements that give a name and a version to a source tree (SPEC §10.9).

use minicbor::{
    Decoder, Encoder,
    data::Type,
    decode::Error as Malformed,
    encode::{Error as WriteFailed, Write},
};

use crate::{
    encode::{expect_array, refuse},
    limits::RELEASE_TEXT_BYTES_MAX,
    name::Name,
    output::Output,
};

/// A published version of a package or of a package set. A release is not a vote.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Release {
    /// The name, which is unique only among the releases of one publisher.
    pub name: Name,
    /// The version, such as `1.2.0`.
    pub version: Name,
    /// A summary. It may be empty, and may contain control characters.
    pub description: String,
    /// The archive of the source tree.
    pub source: Output,
    /// The package that the publisher has built, or `None` for a package set.
    pub package: Option<Package>,
}

/// The package in a release.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Package {
    /// The attribute of the package in the source tree.
    pub attribute: String,
    /// The output that the publisher got.
    pub output: Output,
}

impl Release {
    /// Number of array elements that [`Release::encode_fields`] writes.
    pub(crate) const FIELDS: u64 = 6;

    pub(crate) fn encode_fields<W: Write>(
        &self,
        e: &mut Encoder<W>,
    ) -> Result<(), WriteFailed<W::Error>> {
        e.encode(&self.name)?.encode(&self.version)?.str(&self.description)?;
        e.encode(self.source.nar)?.u64(self.source.size)?;
        match &self.package {
            None => e.null()?.ok(),
            Some(Package { attribute, output }) => {
                e.array(3)?.str(attribute)?.encode(output.nar)?.u64(output.size)?.ok()
            }
        }
    }

    pub(crate) fn decode_fields(d: &mut Decoder<'_>) -> Result<Self, Malformed> {
        let (name, version, description, source) =
            (d.decode()?, d.decode()?, text(d)?, archive(d)?);
        let package = if d.datatype()? == Type::Null {
            d.null().map(|()| None)?
        } else {
            expect_array(d, 3)?;
            Some(Package { attribute: text(d)?, output: archive(d)? })
        };
        Ok(Self { name, version, description, source, package })
    }
}

fn archive(d: &mut Decoder<'_>) -> Result<Output, Malformed> {
    Ok(Output { nar: d.decode()?, size: d.u64()? })
}

fn text(d: &mut Decoder<'_>) -> Result<String, Malformed> {
    let (at, text) = (d.position(), d.str()?);
    match text.len() {
        ..=RELEASE_TEXT_BYTES_MAX => Ok(text.into()),
        len => Err(refuse(
            at,
            format!("a text has {len} bytes; at most {RELEASE_TEXT_BYTES_MAX} are allowed"),
        )),
    }
}
