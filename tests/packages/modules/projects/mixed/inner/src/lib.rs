#![no_std]

#[link_section = "about"]
pub static ABOUT: [u8; 5] = *b"inner";

extern "C" {
    fn scale(factor: i32) -> i32;
}

#[no_mangle]
pub extern "C" fn scaled(factor: i32) -> i32 {
    // SAFETY: the function only multiplies.
    unsafe { scale(factor) }
}
