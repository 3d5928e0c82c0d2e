//! Items that only the other crates of Assize need. Any release may change them.

pub mod group_page {
    pub use crate::group_page::*;
}
