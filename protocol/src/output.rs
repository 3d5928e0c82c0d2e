//! The outputs of an execution (SPEC §6.3).

use std::collections::BTreeMap;

use minicbor::{
    Decoder, Encoder,
    decode::Error as Malformed,
    encode::{Error as WriteFailed, Write},
};

use crate::{
    encode::{expect_array, refuse},
    id::NarHash,
    limits,
    name::Name,
};

/// One output of an execution.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub struct Output {
    /// The hash of the archive.
    pub nar: NarHash,
    /// The size of the archive, in bytes.
    pub size: u64,
}

/// The outputs of an execution, by name. At least one and at most [`limits::OUTPUTS_MAX`].
pub type Outputs = BTreeMap<Name, Output>;

/// Encodes outputs as an array of `[name, nar, size]`, sorted by name.
pub fn encode<W: Write>(
    outputs: &Outputs,
    e: &mut Encoder<W>,
) -> Result<(), WriteFailed<W::Error>> {
    e.array(outputs.len() as u64)?;
    for (name, output) in outputs {
        e.array(3)?.encode(name)?.encode(output.nar)?.u64(output.size)?;
    }
    Ok(())
}

/// Decodes outputs.
///
/// # Errors
///
/// Returns an error if there are no outputs, if there are more than [`limits::OUTPUTS_MAX`], or if
/// the structure is wrong. Checking the sort order is left to [`crate::encode::from_bytes`].
pub fn decode(d: &mut Decoder<'_>) -> Result<Outputs, Malformed> {
    let at = d.position();
    let count = match d.array()? {
        None => return Err(refuse(at, "indefinite length")),
        Some(0) => return Err(refuse(at, "no outputs")),
        Some(count) if count > limits::OUTPUTS_MAX as u64 => {
            return Err(refuse(
                at,
                format!("{count} outputs, but at most {} are allowed", limits::OUTPUTS_MAX),
            ));
        }
        Some(count) => count,
    };
    let mut outputs = Outputs::new();
    for _ in 0..count {
        expect_array(d, 3)?;
        outputs.insert(d.decode()?, Output { nar: d.decode()?, size: d.u64()? });
    }
    Ok(outputs)
}
