//! Gives stores the machine code of the first tools. Compiling such a tool takes longer than all
//! commands of a typical test, so each test process does that only once.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs,
    os::unix::fs::DirBuilderExt as _,
    sync::{Mutex, PoisonError},
};

use crate::{Sandbox, repository};

/// The files in the directory `modules` of a cache.
type Files = BTreeMap<OsString, Vec<u8>>;

impl Sandbox {
    /// Like [`Sandbox::new`], with the machine code of the tools that small builds use.
    pub fn warm(assize: &str) -> Self {
        Self::new(assize)
            .with_compiled(assize, "files")
            .with_compiled(assize, "unpack")
            .with_compiled(assize, "wat")
    }

    /// Adds the machine code of a tool in `packages/stage0/seeds`, such as `wat`, to an unused store.
    pub fn with_compiled(self, assize: &str, seed: &'static str) -> Self {
        static COMPILED: Mutex<BTreeMap<&str, Files>> = Mutex::new(BTreeMap::new());

        let mut compiled = COMPILED.lock().unwrap_or_else(PoisonError::into_inner);
        self.add_modules(compiled.entry(seed).or_insert_with(|| compile(assize, seed)));
        self
    }

    fn add_modules(&self, files: &Files) {
        let modules = self.home().join("modules");
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&modules).expect("a directory");
        for (name, content) in files {
            fs::write(modules.join(name), content).expect("a file of the cache");
        }
    }
}

fn compile(assize: &str, seed: &str) -> Files {
    let sandbox = Sandbox::new(assize);
    // A cache accepts only the code that its key has sealed, so all tools get the same key.
    sandbox.add_modules(&Files::from([("key".into(), vec![1; 32])]));

    let tool = repository().join(format!("packages/stage0/seeds/{seed}.wasm"));
    sandbox.write("tool.wasm", fs::read(tool).expect("the seed")).write(
        "build.jsonnet",
        "local assize = import 'assize.libsonnet';
         assize.derivation({ name: 'a', inputs: { tool: assize.source('tool.wasm') }, steps: [{ run: '/in/tool' }] })",
    );
    // Without arguments, the tool only prints its usage.
    sandbox.fails(&["build"], 100, &[]);

    let entries = fs::read_dir(sandbox.home().join("modules")).expect("the cache").flatten();
    entries.map(|entry| (entry.file_name(), fs::read(entry.path()).expect("a file"))).collect()
}
