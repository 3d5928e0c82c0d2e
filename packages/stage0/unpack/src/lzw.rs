//! The format of `compress`, whose files end in `.Z`. It has no checksum and no end marker.

use std::io::{self, ErrorKind, Read};

const FIRST_WIDTH: usize = 9;

/// Empties the table, unless the header says that it is an ordinary code.
const CLEAR: u16 = 256;

/// Decompresses a file.
pub(crate) struct LzwReader<R> {
    source: R,
    width_max: usize,
    can_clear: bool,
    width: usize,
    /// For each code, the code of its text without the last byte, and that byte.
    table: Vec<(u16, u8)>,
    /// The last code, and the first byte of its text.
    previous: Option<(u16, u8)>,
    /// The rest of a group of eight codes, in reverse. A change of width discards it.
    codes: Vec<u16>,
    /// The unread part of the last code's text, in reverse.
    text: Vec<u8>,
}

impl<R: Read> LzwReader<R> {
    pub(crate) fn new(mut source: R) -> io::Result<Self> {
        let mut header = [0; 3];
        source.read_exact(&mut header)?;
        let (width_max, can_clear) = (usize::from(header[2] & 31), header[2] & 128 != 0);
        if !(FIRST_WIDTH..=16).contains(&width_max) {
            return Err(invalid());
        }
        let table = vec![(0, 0); 256 + usize::from(can_clear)];
        let (codes, text) = (Vec::new(), Vec::new());
        Ok(Self {
            source,
            width_max,
            can_clear,
            width: FIRST_WIDTH,
            table,
            previous: None,
            codes,
            text,
        })
    }

    fn next_code(&mut self) -> io::Result<Option<u16>> {
        if self.table.len() >> self.width > 0 && self.width < self.width_max {
            self.width += 1;
            self.codes.clear();
        }
        if self.codes.is_empty() {
            let mut group = [0; 16];
            let mut bytes = (&mut self.source).take(self.width as u64);
            let count = io::copy(&mut bytes, &mut &mut group[..])? as usize * 8 / self.width;
            let (group, mask) = (u128::from_le_bytes(group), (1 << self.width) - 1);
            self.codes.extend((0..count).rev().map(|n| (group >> (n * self.width) & mask) as u16));
        }
        Ok(self.codes.pop())
    }

    fn decode(&mut self, code: u16) -> io::Result<()> {
        if self.can_clear && code == CLEAR {
            self.table.truncate(usize::from(CLEAR) + 1);
            self.codes.clear();
            (self.width, self.previous) = (FIRST_WIDTH, None);
            return Ok(());
        }
        let mut rest = code;
        while rest > 255 {
            // A code can name the entry that it is about to add.
            let next = self.previous.filter(|_| usize::from(rest) == self.table.len());
            let (before, byte) =
                self.table.get(usize::from(rest)).copied().or(next).ok_or_else(invalid)?;
            self.text.push(byte);
            rest = before;
        }
        let first = rest as u8;
        self.text.push(first);
        if let Some((before, _)) = self.previous.replace((code, first))
            && self.table.len() >> self.width_max == 0
        {
            self.table.push((before, first));
        }
        Ok(())
    }
}

impl<R: Read> Read for LzwReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut count = 0;
        while count < buffer.len() {
            if let Some(byte) = self.text.pop() {
                buffer[count] = byte;
                count += 1;
            } else if let Some(code) = self.next_code()? {
                self.decode(code)?;
            } else {
                break;
            }
        }
        Ok(count)
    }
}

fn invalid() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "invalid code in a .Z file")
}
