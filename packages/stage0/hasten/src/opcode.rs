//! The opcodes of the numeric and memory instructions that the passes understand.

pub(crate) const I32_LOAD: u8 = 0x28;
pub(crate) const I64_LOAD: u8 = 0x29;
pub(crate) const I32_LOAD8_U: u8 = 0x2d;
pub(crate) const I32_LOAD16_U: u8 = 0x2f;
pub(crate) const I64_LOAD32_U: u8 = 0x35;
pub(crate) const I32_STORE: u8 = 0x36;
pub(crate) const I64_STORE: u8 = 0x37;
pub(crate) const I32_STORE8: u8 = 0x3a;
pub(crate) const I32_STORE16: u8 = 0x3b;
pub(crate) const I64_STORE32: u8 = 0x3e;
pub(crate) const I32_EQZ: u8 = 0x45;
pub(crate) const I32_EQ: u8 = 0x46;
pub(crate) const I32_GE_U: u8 = 0x4f;
pub(crate) const I32_ADD: u8 = 0x6a;
pub(crate) const I32_SUB: u8 = 0x6b;
pub(crate) const I32_MUL: u8 = 0x6c;
pub(crate) const I32_AND: u8 = 0x71;
pub(crate) const I32_OR: u8 = 0x72;
pub(crate) const I32_XOR: u8 = 0x73;
pub(crate) const I32_SHL: u8 = 0x74;
pub(crate) const I32_SHR_U: u8 = 0x76;
pub(crate) const I64_OR: u8 = 0x84;
pub(crate) const I64_SHL: u8 = 0x86;
pub(crate) const I64_SHR_U: u8 = 0x88;
pub(crate) const I32_WRAP_I64: u8 = 0xa7;
pub(crate) const I64_EXTEND_I32_U: u8 = 0xad;

/// Returns the number of bytes that an unsigned integer load or store accesses.
pub(crate) fn access_size(opcode: u8) -> Option<i32> {
    match opcode {
        I32_LOAD8_U | I32_STORE8 => Some(1),
        I32_LOAD16_U | I32_STORE16 => Some(2),
        I32_LOAD | I32_STORE | I64_LOAD32_U | I64_STORE32 => Some(4),
        I64_LOAD | I64_STORE => Some(8),
        _ => None,
    }
}

/// Computes a binary instruction on two constants.
pub(crate) fn fold(opcode: u8, left: i32, right: i32) -> Option<i32> {
    let (signed, unsigned) = (left.cmp(&right), (left as u32).cmp(&(right as u32)));
    Some(match opcode {
        I32_EQ..=I32_GE_U => {
            // After `eq` and `ne`, each comparison has a signed and then an unsigned form.
            let order = if opcode.is_multiple_of(2) { signed } else { unsigned };
            i32::from(match opcode - I32_EQ {
                0 => order.is_eq(),
                1 => order.is_ne(),
                2 | 3 => order.is_lt(),
                4 | 5 => order.is_gt(),
                6 | 7 => order.is_le(),
                _ => order.is_ge(),
            })
        }
        I32_ADD => left.wrapping_add(right),
        I32_SUB => left.wrapping_sub(right),
        I32_MUL => left.wrapping_mul(right),
        I32_AND => left & right,
        I32_OR => left | right,
        I32_XOR => left ^ right,
        I32_SHL => left.wrapping_shl(right as u32),
        I32_SHR_U => (left as u32).wrapping_shr(right as u32) as i32,
        _ => return None,
    })
}
