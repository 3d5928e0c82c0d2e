//! Names and encodings of earlier releases.

use minicbor::{Decoder, decode::Error as Malformed};

use crate::{encode::list, id::NarHash, limits, name::Name, recipe::Abi};

/// The topic on which release 0.1.0 publishes rebuild requests.
pub const WISH_TOPIC: &str = "/assize/wish/1";

/// An input's name, its hash, and whether it is a source.
type Input = (Name, NarHash, bool);

/// Reads the inputs of an action. The second value is `true` if they have two parts.
pub(crate) fn decode_inputs(
    abi: Abi,
    d: &mut Decoder<'_>,
) -> Result<(Vec<Input>, bool), Malformed> {
    let mut ahead = d.clone();
    if abi == Abi::V1 && matches!((ahead.array(), ahead.array()), (Ok(Some(1..)), Ok(Some(2)))) {
        let pairs: Vec<(Name, NarHash)> = list::decode(d, limits::INPUTS_MAX)?;
        return Ok((pairs.into_iter().map(|(name, nar)| (name, nar, true)).collect(), true));
    }
    Ok((list::decode(d, limits::INPUTS_MAX)?, false))
}
