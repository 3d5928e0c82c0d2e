//! Gets a program of the group without downloading or evaluating its set (SPEC §26.5). The program
//! is accepted on the members' signed results, which are the *entries* of their reports.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use bom::bill::Bill;
use eval::{Evaluation, Root};
use run::profile::Selection;
use store::Store;
use sync::Accepted;
use tracing::debug;

use super::candidates::Candidate;
use crate::{
    install_records::{Basis, InstallRecord},
    machine::{
        BuildOptions, Call, Package, PackageOrigin, Result, label,
        results::{details, lookup::program_output},
    },
    realise::Event,
};

/// A package whose output is in the store.
pub struct Downloaded {
    /// Garbage collection keeps the output while this is open.
    pub store: Arc<Store>,
    pub package: Package,
    pub root: Root,
    pub(super) bill: Bill,
    pub(super) record: InstallRecord,
}

impl Call {
    /// Returns `None` unless the entries accept the package.
    pub(super) fn candidate_from_results(
        &self,
        origin: &PackageOrigin,
        from: &Selection,
    ) -> Result<Option<Candidate>> {
        let Some(accepted) = self.accepted_by_results(origin, &from.attribute)? else {
            return Ok(None);
        };
        let Some(root) = details::to_root(&accepted.details, &from.attribute) else {
            return Ok(None);
        };

        Ok(Some(Candidate {
            from: from.clone(),
            origin: origin.clone(),
            implied: if from.file.is_none() { self.implied(&root)? } else { Vec::new() },
            evaluation: Evaluation { roots: vec![root], ..Evaluation::default() },
            release: None,
            trusting: None,
            further: None,
            is_from_results: true,
        }))
    }

    /// Returns `None` if the entries do not accept the package, or if its output does not arrive.
    /// The caller then evaluates the package, and either builds it or learns why it is not
    /// accepted.
    #[doc(hidden)]
    pub fn download_by_results(
        &self,
        origin: &PackageOrigin,
        attribute: &str,
        options: &BuildOptions,
    ) -> Result<Option<Downloaded>> {
        if options.no_substitute || options.share {
            return Ok(None);
        }

        let Some(accepted) = self.accepted_by_results(origin, attribute)? else { return Ok(None) };
        let Some(root) = details::to_root(&accepted.details, attribute) else { return Ok(None) };
        let Some(output) = program_output(&accepted) else { return Ok(None) };
        let bill = match serde_json::from_value(accepted.details.bill.clone()) {
            Ok(bill) => bill,
            Err(error) => {
                debug!(attribute, kind = ?error.classify(), "cannot parse a signed bill");
                return Ok(None);
            }
        };

        let store = self.machine.store()?;
        let is_new =
            self.request.sync_state.take_early(&output.nar) || !store.contains(&output.nar);
        if is_new && !self.download_output(&store, &accepted, &root)? {
            return Ok(None);
        }

        let package = Package {
            label: label(&root),
            name: root.name.clone(),
            nar: output.nar,
            main: root.main.clone(),
        };
        let Accepted { set, name, supports, details, .. } = accepted;
        let record = InstallRecord::from_results(
            &details,
            Basis { set, name, supports, is_confirmed: false },
        );
        Ok(Some(Downloaded { store, package, root, bill, record }))
    }

    fn download_output(
        &self,
        store: &Arc<Store>,
        accepted: &Accepted,
        root: &Root,
    ) -> Result<bool> {
        let Some(output) = program_output(accepted) else { return Ok(false) };
        let Some(last) = accepted.details.steps.last() else { return Ok(false) };
        if self.is_offline() {
            return Ok(false);
        }

        let client = self.client()?;

        let observer = self.machine.frontend.building(&[label(root)]);
        let begun = Instant::now();
        observer.on_event(
            &root.derivation,
            Event::Began { name: &root.name, action: last.action, fetches: true },
        );

        let mut wanted = BTreeMap::from([(output.nar, output.size)]);
        wanted.retain(|nar, _| !store.contains(nar));
        let downloaded = client.download(store, &wanted, |done, total| {
            observer.on_event(&root.derivation, Event::Substituting { done, total })
        });
        if let Ok(Ok(())) = downloaded {
            observer.on_event(&root.derivation, Event::Substituted(begun.elapsed()));
        }
        observer.on_end();

        let Err(error) = downloaded? else { return Ok(true) };
        debug!(%error, "cannot download an accepted output");

        // A source that is only out of reach must not start a long build.
        if let Some(unreached) = self.request.sync_state.last().and_then(|last| last.unreached()) {
            return Err(unreached.into());
        }
        Ok(false)
    }
}
