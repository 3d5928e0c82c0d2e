//! Finds the scripts that make the compilers which no registry has.
//!
//! A recipe runs outside the sandbox. It therefore comes only from the sets in this executable,
//! never from a set that a project has pinned.

use std::{fs, sync::Arc};

use eval::Evaluation;
use protocol::id::NarHash;
use store::Store;

use crate::{
    machine::{
        Call, Machine, Result,
        notice::{Notice, Recipe},
    },
    realise::Realised,
    schedule::peer_archive,
};

/// The directory of each recipe, with its needs and its cost.
const RECIPES: [(&str, &str); 4] = [
    (
        "rust",
        "needs rustup on x86-64 Linux, and takes up to an hour on two cores; the tools for a first \
         npm package then take another 15 minutes",
    ),
    ("prepared", "needs the Rust compiler, and takes about 20 minutes on two cores"),
    ("llvm", "needs no native compiler, and takes one to three hours on two cores"),
    ("go", "needs x86-64 Linux, and takes about three minutes on two cores"),
];

/// Returns the recipe with this name, or the one that makes the archive with this hash.
pub fn find(machine: &Machine, wanted: &str) -> Result<Option<Recipe>> {
    let cache = machine.cache();
    for (age, set) in machine.own_sets().enumerate() {
        let set = set?.path;
        for (name, needs) in RECIPES {
            let pins = fs::read_to_string(set.join(name).join("files.json")).unwrap_or_default();
            if name == wanted || wanted.parse::<NarHash>().is_ok() && pins.contains(wanted) {
                let script = set.join(name).join("rebuild");
                let work = cache.directory().join("recipes").join(name);
                return Ok(Some(Recipe {
                    name,
                    argument: if age == 0 { name } else { wanted }.into(),
                    needs,
                    script,
                    work,
                    paths: machine.paths.clone(),
                }));
            }
        }
    }
    Ok(None)
}

impl Call {
    /// Offers to make a file that could not be fetched. Returns `true` if the store now has it.
    pub(super) fn offer_recipe(
        &self,
        store: &Arc<Store>,
        evaluation: &Evaluation,
        realised: &Realised,
    ) -> Result<bool> {
        let failed = realised
            .failed
            .iter()
            .filter_map(|failure| evaluation.derivations.get(&failure.derivation));
        let missing = failed.filter_map(peer_archive).find(|nar| !store.contains(nar));
        let Some(nar) = missing else { return Ok(false) };
        if !self.build_prepared_tools(store, evaluation, &nar)?
            && !self.request.offline
            && let Some(recipe) = find(&self.machine, &nar.to_string())?
        {
            self.machine
                .tell(Notice::MissingCompiler { argument: &recipe.argument, needs: recipe.needs });
            self.machine.frontend.offer_recipe(&recipe);
        }
        Ok(store.contains(&nar))
    }
}
