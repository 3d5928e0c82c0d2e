//! Has everything that decides the interface of a module, for all targets.
#![cfg_attr(target_os = "none", no_std)]

#[cfg(not(configured))]
compile_error!("the rustflags of .cargo/config.toml are missing");

#[link_section = "about"]
pub static ABOUT: [u8; 5] = *b"outer";

#[no_mangle]
pub static LIMIT: u32 = 7;

#[cfg(not(target_env = "p2"))]
mod imports {
    #[link(wasm_import_module = "host")]
    extern "C" {
        fn report(number: u64);
    }

    extern "C" {
        fn undefined() -> u64;
    }

    #[no_mangle]
    unsafe extern "C" fn relay() {
        report(undefined());
    }
}

#[export_name = "the answer"]
extern "C" fn answer(factor: i32) -> i32 {
    inner::scaled(factor) + env!("WORD").len() as i32
}

#[cfg(not(target_os = "none"))]
#[no_mangle]
extern "C" fn digits(number: f64) -> usize {
    format!("{number} {}", number as i8).len()
}

#[cfg(target_feature = "simd128")]
#[no_mangle]
unsafe extern "C" fn double(lanes: *mut core::arch::wasm32::v128) {
    *lanes = core::arch::wasm32::u8x16_add_sat(*lanes, *lanes);
}

#[cfg(target_os = "none")]
#[panic_handler]
fn panic(_: &core::panic::PanicInfo) -> ! {
    core::arch::wasm32::unreachable()
}
