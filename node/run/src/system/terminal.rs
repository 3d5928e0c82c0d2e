//! The requests for a terminal.

use platform::{posix::io::Result, termios};

use super::{Call, requests::Words};

impl Call<'_> {
    pub(super) fn get_terminal(&mut self, words: &mut Words) -> Result<()> {
        let (modes, keys) = termios::get(&self.guest.descriptors.get(words[0] as u32)?.fd)?;
        let keys = u128::from_le_bytes(keys);
        words[1..4].copy_from_slice(&modes.map(i64::from));
        words[4..6].copy_from_slice(&[keys as i64, (keys >> 64) as i64]);
        Ok(())
    }

    pub(super) fn set_terminal(&mut self, words: &mut Words) -> Result<()> {
        let [fd, input, output, local, low, high, discards, _] = words.map(i64::cast_unsigned);
        let fd = &self.guest.descriptors.get(fd as u32)?.fd;
        crate::screen::remember(fd)?;
        let keys = (u128::from(high) << 64 | u128::from(low)).to_le_bytes();
        termios::set(fd, ([input, output, local].map(|word| word as u32), keys), discards != 0)
    }

    pub(super) fn window(&mut self, words: &mut Words) -> Result<()> {
        let window = termios::window(&self.guest.descriptors.get(words[0] as u32)?.fd)?;
        words[..3].copy_from_slice(&window.map(i64::from));
        Ok(())
    }
}
