//! Describes a package of the group from the catalogue and the signed results, without its set.

use bom::bill::Bill;
use serde_json::json;
use trust::{
    group::{PackageSet, catalogue::Offer},
    results::verdict::Doubt,
};

use super::{Description, Entry, Supply};
use crate::machine::{Call, Result, results::lookup::program_output};

impl Call {
    /// Returns `None` if only the set itself can describe the package.
    pub(super) fn describe_offered(
        &self,
        set: &PackageSet,
        attribute: &str,
    ) -> Result<Option<Description>> {
        let Some(mut entry) = self.offered_entry(set, attribute)? else { return Ok(None) };
        let accepted = match self.signed_result(set, attribute)? {
            Ok(accepted) => accepted,
            Err(doubt) => {
                let supply = self.supply_despite(doubt, set, &entry.name)?;
                return Ok(supply.map(|supply| Description { entry, supply, contents: None }));
            }
        };

        let Some(output) = program_output(&accepted) else { return Ok(None) };
        let supply = match self.machine.store()?.contains(&output.nar) {
            true => Supply::Store { nar: output.nar },
            false => Supply::Download { nar: output.nar, bytes: output.size },
        };

        let details = accepted.details;
        entry.version = details.package.version;
        entry.description = details.package.description;
        let Ok(access) = serde_json::from_value(details.package.access.into()) else {
            return Ok(None);
        };
        let contents =
            serde_json::from_value::<Bill>(details.bill).ok().map(|bill| bill.contents());
        Ok(Some(Description { entry: Entry { access, ..entry }, supply, contents }))
    }

    /// Returns the way to a package without an accepted result, unless the set should be asked.
    fn supply_despite(&self, doubt: Doubt, set: &PackageSet, name: &str) -> Result<Option<Supply>> {
        if self.has_set_files(set) {
            return Ok(None);
        }

        Ok(if doubt == Doubt::Quorum && self.may_be_built(set, name)? {
            Some(Supply::Build { missing: [].into() })
        } else if self.is_offline() {
            Some(Supply::Refused { reason: "the group's sources are out of reach".into() })
        } else {
            None
        })
    }

    /// Returns `None` if the name is no package, or if an older catalogue has no descriptions.
    fn offered_entry(&self, set: &PackageSet, attribute: &str) -> Result<Option<Entry>> {
        let Some(asked) = self.offer(set, attribute)? else { return Ok(None) };
        let name = asked.alias_of().unwrap_or(attribute).to_owned();
        let Some(Offer {
            is_package: true, about: Some(about), version, description, access, ..
        }) = self.offer(set, &name)?
        else {
            return Ok(None);
        };

        let described = serde_json::from_value::<Entry>(about);
        let (Ok(described), Ok(access)) = (described, serde_json::from_value(json!(access))) else {
            return Ok(None);
        };
        Ok(Some(Entry {
            name: name.trim_matches('"').into(),
            version,
            description,
            access,
            ..described
        }))
    }
}
