//! The requests with which a program says what it has looked for in vain.

use platform::posix::io::{Errno, Result};

use super::{Call, requests::Words};

/// The kinds of a lookup.
const MISSING_VARIABLE: i64 = 0;
const UNSET_VARIABLE: i64 = 1;
const MISSING_FEATURE: i64 = 2;
const IS_WITHHELD: i64 = 3;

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

    pub(super) fn look_up(&mut self, words: &mut Words) -> Result<()> {
        let [kind, at, len, buffer, size, ..] = *words;
        let name = self.text(at, len)?;
        let name = Some(name.as_str()).filter(|name| !name.is_empty());
        let view = self.guest.view.clone().ok_or(Errno::NOTSUP)?;
        match kind {
            // The make and the shell of earlier releases pass no buffer.
            MISSING_VARIABLE if size == 0 => view.need_variable(name),
            MISSING_VARIABLE => {
                if let Some((name, value)) = view.take_variable(name) {
                    self.put_text(format!("{name}={value}").as_bytes(), buffer, size)
                        .inspect_err(|_| view.stop_for_variable(Some(&name)))?;
                }
            }
            IS_WITHHELD => words[3] = (name.is_some() && view.script.lacks(name)).into(),
            UNSET_VARIABLE => view.script.unset(name),
            MISSING_FEATURE => view.need_feature(name.ok_or(Errno::INVAL)?),
            _ => return Err(Errno::INVAL),
        }
        Ok(())
    }
}
