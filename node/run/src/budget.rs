//! Counts the memory of a program against its own limit, and against that of its run.

use std::sync::Arc;

use exec::{Abort, Limiter};
use sandbox::wasi::End;
use wasmtime::{ResourceLimiter, Result};

use crate::{Grants, View, unit::MEMORY_FACTOR};

pub(crate) struct Budget {
    pub(crate) own: Limiter,
    /// The limit of one process, in bytes.
    pub(crate) limit: u64,
    view: Option<Arc<View>>,
    /// The bytes that this program has added to the memory of its process.
    counted: i64,
}

impl Budget {
    pub(crate) fn new(grants: &Grants) -> Self {
        let Grants { memory, view, .. } = grants;
        Self { own: Limiter::new(*memory), limit: *memory, view: view.clone(), counted: 0 }
    }

    fn count(&mut self, bytes: usize) -> Result<()> {
        let Some(view) = &self.view else { return Ok(()) };
        self.counted += bytes as i64;
        view.unit.add_memory(bytes as i64, self.limit).map_err(|limit| {
            view.reach(limit);
            End::Abort(Abort::Memory { limit: self.limit.saturating_mul(MEMORY_FACTOR) }).into()
        })
    }
}

impl ResourceLimiter for Budget {
    fn memory_growing(&mut self, from: usize, to: usize, maximum: Option<usize>) -> Result<bool> {
        Ok(self.own.memory_growing(from, to, maximum)? && self.count(to - from).map(|()| true)?)
    }

    fn table_growing(&mut self, from: usize, to: usize, maximum: Option<usize>) -> Result<bool> {
        let bytes = (to - from).saturating_mul(size_of::<usize>());
        Ok(self.own.table_growing(from, to, maximum)? && self.count(bytes).map(|()| true)?)
    }

    fn memory_grow_failed(&mut self, error: wasmtime::Error) -> Result<()> {
        self.own.memory_grow_failed(error)
    }

    fn table_grow_failed(&mut self, error: wasmtime::Error) -> Result<()> {
        self.own.table_grow_failed(error)
    }

    fn instances(&self) -> usize {
        self.own.instances()
    }

    fn tables(&self) -> usize {
        self.own.tables()
    }

    fn memories(&self) -> usize {
        self.own.memories()
    }
}

impl Drop for Budget {
    fn drop(&mut self) {
        if let Some(view) = &self.view {
            let _ = view.unit.add_memory(-self.counted, self.limit);
        }
    }
}
