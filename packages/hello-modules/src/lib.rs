#![no_std]

#[unsafe(no_mangle)]
extern "C" fn answer() -> u32 {
    42
}

#[panic_handler]
fn panic(_: &core::panic::PanicInfo) -> ! {
    core::arch::wasm32::unreachable()
}
