//! Gets and compiles the programs of a plan, and makes them commands.

use std::{
    fs::File,
    path::PathBuf,
    sync::{
        Arc,
        mpsc::{self, Sender},
    },
};

use bom::bill::Bill;
use eval::Mode;
use eval::Root;
use protocol::{name::Name, output::Output};
use run::{
    profile::{Installed, Programs, Selection, Switch},
    program::choose_output,
};
use store::Store;
use sync::Depth;
use tracing::debug;

use crate::install_records::InstallRecord;
use crate::machine::{
    BuildOptions, Call, Event, InstallPlan, Package, PackageOrigin, Project, Result,
    build::supply::{self, Availability, Decision, Intent, Situation},
    group::former,
    install::{
        candidates::{Candidate, shorten},
        failures::{Failures, concerns_all},
        saved_bills,
        signed_results::Downloaded,
    },
    notice::Notice,
    results::lookup::program_output,
};

/// A package whose output is in the store, with the facts that its installation saves.
struct Supplied {
    package: Package,
    root: Root,
    bill: Bill,
    record: Option<InstallRecord>,
}

impl Call {
    /// Switches to a new generation with the programs of a plan, and grants all their permissions.
    pub fn install(&self, plan: InstallPlan, options: &BuildOptions) -> Result<Switch> {
        self.install_partially(plan, options, &mut Failures::Fatal)
    }

    /// Like [`Call::install`], without the packages whose errors `failures` takes.
    #[doc(hidden)]
    pub fn install_partially(
        &self,
        plan: InstallPlan,
        options: &BuildOptions,
        failures: &mut Failures,
    ) -> Result<Switch> {
        let seen = plan.installed.clone();
        let profile = self.machine.profile()?.with_typed(plan.typed.clone());
        let (_store, programs) = self.build_programs(plan, options, failures)?;

        let switch = profile.install(&seen, programs)?;
        profile.remember_cache(self.machine.cache().directory());
        Ok(switch)
    }

    /// Like [`Call::install`], but returns a directory of commands that lasts while the file is
    /// open.
    pub fn lend(&self, plan: InstallPlan, options: &BuildOptions) -> Result<(PathBuf, File)> {
        let profile = self.machine.profile()?.with_typed(plan.typed.clone());
        let (_store, programs) = self.build_programs(plan, options, &mut Failures::Fatal)?;
        Ok(profile.lend(programs)?)
    }

    /// Gets the output: from a release file or from peers if it is accepted, and otherwise by
    /// building it.
    fn obtain(
        &self,
        candidate: &Candidate,
        store: &Arc<Store>,
        building: &BuildOptions,
    ) -> Result<Package> {
        let Candidate { origin, evaluation, release, .. } = candidate;
        let Some(found) = release else {
            return self.build_package_from(store, origin, evaluation, building);
        };

        let judged = self.judge_release(found, store, evaluation, None)?;
        self.machine.notify(Event::ReleaseJudged { label: &found.label(), judged: &judged });

        let availability = if judged.resolution.is_complete() {
            Availability::Accepted
        } else {
            Availability::Unaccepted
        };
        let decision =
            supply::decide(&Situation::new(building.intent(Intent::Program), availability));
        if let (Decision::Download, Some(file)) = (decision, &found.file) {
            file.add_output(store)?;
            let Root { name, main, .. } = candidate.root().clone();
            return Ok(Package {
                label: found.label(),
                name,
                nar: found.package()?.output.nar,
                main,
            });
        }

        // A release file may contain dissent that the store lacks. A download from peers would
        // ignore that dissent, so the package is built instead.
        let no_substitute = building.no_substitute || found.file.is_some();
        let building = BuildOptions { no_substitute, ..building.clone() };
        let package = self.build_package_from(store, origin, evaluation, &building)?;
        found.check_output(package.nar)?;
        Ok(package)
    }

    /// Returns the steps on which [`Call::obtain`] has relied.
    fn record(&self, candidate: &Candidate, store: &Arc<Store>) -> Result<InstallRecord> {
        let file = candidate.release.as_ref().and_then(|found| found.file.as_ref());
        let trust = self.judgement_with(store, None, file.map_or(&[], |file| &file.evidence))?;
        let resolution = self.machine.resolve(&trust, &candidate.evaluation)?;
        let set =
            if let PackageOrigin::Group(set) = &candidate.origin { Some(set.nar) } else { None };
        Ok(InstallRecord::from_resolution(&resolution).detached(file.is_some()).with_set(set))
    }

    /// Builds and compiles programs. Garbage collection keeps their archives while the returned
    /// store is open.
    pub(super) fn build_programs(
        &self,
        InstallPlan { candidates, installed, .. }: InstallPlan,
        options: &BuildOptions,
        failures: &mut Failures,
    ) -> Result<(Arc<Store>, Programs)> {
        let store = self.machine.store()?;
        let packages = candidates
            .values()
            .filter(|candidate| !candidate.is_from_results && candidate.further.is_none())
            .map(|candidate| (&candidate.origin, &candidate.evaluation));
        let announced = self.announce_builds(&store, packages, options);

        // An error does not say which package has caused it. If the other packages may go on, the
        // loop below announces each package separately.
        let is_announced = announced.is_ok();
        let may_skip_packages = matches!(failures, Failures::Collected(_))
            && candidates.len() > 1
            && self.machine.group()?.is_some();
        let has_further = candidates.values().any(|candidate| candidate.further.is_some());
        let _node = match announced {
            Err(error) if may_skip_packages && (has_further || !concerns_all(&error)) => None,
            announced => announced?,
        };

        let compiler = (candidates.len() > 1).then(|| self.compile_in_background(&store));
        let mut supplied = Vec::new();
        for (name, candidate) in candidates {
            let old = installed.get(&name);
            let output = match &candidate.further {
                Some(call) => call.supply_to(&store, &name, &candidate, old, options),
                None => {
                    self.announce_and_supply(&store, &name, &candidate, old, is_announced, options)
                }
            };

            match output {
                Ok(output) => {
                    if let Some(compiler) = &compiler {
                        // Without that thread, the loop below compiles the program.
                        let _ = compiler.send((output.package.clone(), candidate.from.clone()));
                    }
                    supplied.push((name, candidate, output));
                }
                Err(error) => failures.take(self, &name, &candidate.from, error)?,
            }
        }

        let mut programs = Programs::new();
        for (name, candidate, output) in supplied {
            let from = candidate.from.clone();
            match self.finish_program(&store, candidate, output) {
                Ok(program) => {
                    programs.insert(name, program);
                }
                Err(error) => failures.take(self, &name, &from, error)?,
            }
        }
        Ok((store, programs))
    }

    fn announce_and_supply(
        &self,
        store: &Arc<Store>,
        name: &Name,
        candidate: &Candidate,
        old: Option<&Installed>,
        is_announced: bool,
        options: &BuildOptions,
    ) -> Result<Supplied> {
        let mut _node = None;
        if !is_announced && !candidate.is_from_results {
            _node =
                self.announce_builds(store, [(&candidate.origin, &candidate.evaluation)], options)?;
        }

        if let Some(old) = old {
            self.suggest_installed_base(store, candidate, old);
        }
        self.supply(store, name, candidate, options)
    }

    /// Gets the program of a further group, and gives the `owner` of the installed programs a copy.
    /// That copy is private, so the first group's peers cannot get it.
    fn supply_to(
        &self,
        owner: &Store,
        name: &Name,
        candidate: &Candidate,
        old: Option<&Installed>,
        options: &BuildOptions,
    ) -> Result<Supplied> {
        let store = self.machine.store()?;
        let supplied = self.announce_and_supply(&store, name, candidate, old, false, options)?;

        let nar = supplied.package.nar;
        let archive = store.open_nar(&nar)?;
        owner
            .add_archive(archive.bytes(), Some(nar), archive.size())
            .map_err(std::io::Error::other)?;
        Ok(supplied)
    }

    /// Returns a queue of programs that are compiled while the next ones are downloaded. The thread
    /// only fills the cache, so its errors occur again where they can be reported.
    fn compile_in_background(&self, store: &Arc<Store>) -> Sender<(Package, Selection)> {
        let (queue, programs) = mpsc::channel::<(Package, Selection)>();
        let call = self.unattended();
        let store = Arc::downgrade(store);

        std::thread::spawn(move || {
            for (package, from) in programs {
                let Some(store) = store.upgrade() else { return };
                let Ok(config) = call.machine.config() else { return };
                let _ = call.compile(&package, &store, from.program.as_deref(), config.limits);
            }
        });
        queue
    }

    /// Lets the download of a new version ask for the patch from the installed one.
    fn suggest_installed_base(&self, store: &Arc<Store>, candidate: &Candidate, old: &Installed) {
        match self.accepted_output(store, candidate) {
            Ok(Some(new)) => _ = self.offline_client().suggest_base(store, new, old.nar),
            Ok(None) => {}
            Err(error) => debug!(%error, "cannot find the output that replaces a program"),
        }
    }

    fn accepted_output(&self, store: &Arc<Store>, candidate: &Candidate) -> Result<Option<Output>> {
        if candidate.is_from_results {
            let accepted =
                self.accepted_by_results(&candidate.origin, &candidate.from.attribute)?;
            return Ok(accepted.as_ref().and_then(program_output));
        }
        if self.is_offline() || self.machine.group()?.is_none() {
            return Ok(None);
        }

        let trust = self.unattended().judgement(store, None)?;
        let resolution = self.machine.resolve(&trust, &candidate.evaluation)?;
        let root = resolution.nodes.iter().find(|node| node.root);
        let outputs = root.and_then(|node| node.state.outputs());
        Ok(outputs
            .and_then(|outputs| choose_output(outputs, candidate.root().output.as_ref()))
            .copied())
    }

    /// Gets the output of a candidate, by the members' signed results if the plan has used those.
    fn supply(
        &self,
        store: &Arc<Store>,
        name: &Name,
        candidate: &Candidate,
        options: &BuildOptions,
    ) -> Result<Supplied> {
        if candidate.is_from_results {
            // A dissent may have arrived while the user was reading the plan.
            self.refresh_unless_recent(store, Depth::Reports)?;
            if let Some(downloaded) =
                self.download_by_results(&candidate.origin, &candidate.from.attribute, options)?
            {
                let Downloaded { package, root, bill, record, .. } = downloaded;
                self.report_security_gaps(name, &bill);
                return Ok(Supplied { package, root, bill, record: Some(record) });
            }

            // An earlier set may now stand in, so the name is resolved again.
            let from = candidate.from.clone();
            let origin = self.resolve(&Project::from(&from), Some(&from.attribute), Mode::Build)?;
            let evaluated = self.evaluated_candidate(origin, from)?;
            let _node =
                self.announce_builds(store, [(&evaluated.origin, &evaluated.evaluation)], options)?;
            return self.supply(store, name, &evaluated, options);
        }

        let bill = saved_bills::from_evaluation(&candidate.evaluation, candidate.release.as_ref());
        self.report_security_gaps(name, &bill);
        let call = candidate.trusting.as_ref().unwrap_or(self);
        let package = call.obtain(candidate, store, options)?;

        // A local build needs no valid policy, but its install record does. If the install record
        // is missing, the next check of the program recovers it.
        let record = match call.unattended().record(candidate, store) {
            Ok(record) => Some(record),
            Err(error) => {
                debug!(%name, %error, "cannot record the steps of a program");
                None
            }
        };
        Ok(Supplied { package, root: candidate.root().clone(), bill, record })
    }

    fn report_security_gaps(&self, program: &Name, bill: &Bill) {
        for gap in bill.contents().gaps {
            self.machine.tell(Notice::SecurityGap { program, gap: &gap });
        }
    }

    fn finish_program(
        &self,
        store: &Arc<Store>,
        candidate: Candidate,
        Supplied { package, root, bill, record }: Supplied,
    ) -> Result<Installed> {
        let limits = self.machine.config()?.limits;
        let Root { description, version, .. } = root;
        // The program gets the access that the user has seen in the plan, however it has arrived.
        let access = candidate.root().access.clone();

        let Candidate { from, release, further, .. } = candidate;
        let compiled = self.compile(&package, store, from.program.as_deref(), limits)?;
        let program = Installed {
            from,
            description: description.as_deref().map(shorten),
            // A generation can only record a version that is a valid name.
            version: release
                .map(|found| found.published.release.version)
                .or_else(|| Name::new(version?).ok()),
            nar: package.nar,
            path: compiled.path,
            wrapper: compiled.wrapper,
            module: compiled.module,
            access,
            memory: limits.memory,
        };

        saved_bills::save(&self.machine, &program, &bill)?;
        if let Some(record) = record {
            record.save(further.as_ref().unwrap_or(self).machine.home(), &program)?;
        }
        former::forget_program(store.home(), &program)?;
        Ok(program)
    }
}
