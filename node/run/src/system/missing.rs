//! The requests with which a program says what it has looked for in vain.

use platform::posix::io::{Errno, Result};

use super::{Call, requests::Words};

/// The kinds of a lookup.
const MISSING_VARIABLE: i64 = 0;
const UNSET_VARIABLE: i64 = 1;
const MISSING_FEATURE: i64 = 2;

impl Call<'_> {
    fn text(&self, at: i64, len: i64) -> Result<String> {
        Ok(self.memory.path(at as u32, len as u32)?.to_string_lossy().into())
    }

    pub(super) fn miss_variable(&mut self, &mut [at, len, ..]: &mut Words) -> Result<()> {
        let name = self.text(at, len)?;
        if let Some(view) = &self.guest.view {
            view.refuse_variables(view.script.asked(&name));
        }
        Ok(())
    }

    pub(super) fn miss_command(&mut self, _: &mut Words) -> Result<()> {
        if let Some(view) = &self.guest.view {
            view.refuse_any_command();
        }
        Ok(())
    }

    pub(super) fn look_up(&mut self, &mut [kind, at, len, ..]: &mut Words) -> Result<()> {
        let name = self.text(at, len)?;
        let name = Some(name.as_str()).filter(|name| !name.is_empty());
        let view = self.guest.view.as_ref().ok_or(Errno::NOTSUP)?;
        match kind {
            MISSING_VARIABLE => view.need_variable(name),
            UNSET_VARIABLE => view.script.unset(name),
            MISSING_FEATURE => view.need_feature(name.ok_or(Errno::INVAL)?),
            _ => return Err(Errno::INVAL),
        }
        Ok(())
    }
}
