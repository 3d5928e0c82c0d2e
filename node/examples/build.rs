//! Builds a package without the command line, and prints the hashes of its outputs.
//!
//! ```sh
//! cargo run -p node --example build -- /tmp/store packages lua
//! ```

use std::{env, error::Error, process::ExitCode, sync::Arc};

use node::{
    Machine,
    eval::Mode,
    machine::{self, BuildOptions, Builtin, Paths, Project, Unattended},
};

pub fn main() -> Result<ExitCode, Box<dyn Error>> {
    // The machine starts this program again for each evaluation and each build.
    if let Some(code) = machine::worker() {
        return Ok(code);
    }
    let [_, home, project, attribute] = &Vec::from_iter(env::args())[..] else {
        return Err("usage: build STORE PROJECT ATTRIBUTE".into());
    };
    let home = std::path::absolute(home)?;
    let paths = Paths { home, cache: None, user_config: None, executable: env::current_exe()? };
    let machine = Machine::new(paths, Builtin::default(), Arc::new(Unattended));

    let (root, evaluation) =
        machine.default_call().evaluate(&Project::at(project), Some(attribute), Mode::Build)?;
    let built = machine.default_call().build(
        &machine.store()?,
        &root,
        &evaluation,
        &BuildOptions::default(),
    )?;
    for output in machine::requested_outputs(&evaluation, &built.roots) {
        println!("{}  {}", output.nar, output.attribute);
    }
    Ok(ExitCode::SUCCESS)
}
