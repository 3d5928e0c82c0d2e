//! Checkouts, files and surroundings as users have them.

mod checkouts;
mod finding;
mod messages;
mod saved;
mod typed;

use tests::Sandbox;

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

/// Returns a private project with these fields.
fn project(fields: &str) -> Sandbox {
    let sandbox = Sandbox::new(ASSIZE);
    sandbox.configure("{ share: [], network: { mdns: false, listen: ['/ip4/127.0.0.1/tcp/0'] } }");
    sandbox.write("build.jsonnet", format!(
        "local assize = import 'assize.libsonnet', packages = import '@packages', tools = packages.tools;
         {{ {fields} }}"
    ));
    sandbox.ok(["add", "packages", "builtin"]);
    sandbox
}
