//! Remembers the keys from files that have signed this store's builds. Their votes are not
//! independent of this machine's.

use std::collections::BTreeSet;

use local::records::Records;
use protocol::key::AttesterKey;

use crate::machine::{Machine, Result};

/// The name of the only record in `signers.json`.
const RECORD: &str = "keys";

impl Machine {
    fn signers_file(&self) -> Records {
        Records(self.home().join("signers.json"))
    }

    /// Returns the keys from files that have signed this store's builds.
    pub(crate) fn own_signers(&self) -> Result<BTreeSet<AttesterKey>> {
        Ok(self.signers_file().read()?.remove(RECORD).unwrap_or_default())
    }

    pub(crate) fn add_signer(&self, key: AttesterKey) -> Result<()> {
        self.signers_file()
            .change::<BTreeSet<_>, _>(|all| all.entry(RECORD.into()).or_default().insert(key))?;
        Ok(())
    }
}
