//! Tunes the allocator of a process that runs for months.
#![allow(unsafe_code)]

/// Lets all threads share two heaps. glibc otherwise makes eight for each core, and each of them
/// grows to the peak of the threads that have ever used it.
pub fn share_between_threads() {
    // SAFETY: The call takes no pointer, and glibc locks the allocator while it changes the limit.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    unsafe {
        nix::libc::mallopt(nix::libc::M_ARENA_MAX, 2);
    }
}

/// Makes large blocks return to the system when they are freed. glibc otherwise moves them into a
/// heap once it has seen one freed, and then keeps the 17 MB of a compressor for good.
pub fn return_large_blocks() {
    // SAFETY: The calls take no pointer, and glibc locks the allocator while it changes the limits.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    unsafe {
        // The buffers for pieces are smaller, and are reused too often to be mapped each time.
        const LARGE_BYTES: i32 = 4 << 20;
        nix::libc::mallopt(nix::libc::M_MMAP_THRESHOLD, LARGE_BYTES);
        nix::libc::mallopt(nix::libc::M_TRIM_THRESHOLD, LARGE_BYTES);
    }
}

/// Returns the free pages of the heaps to the system. glibc keeps those below a page that is in use.
pub fn release_free_pages() {
    // SAFETY: The call takes no pointer, and glibc locks each heap while it trims that heap.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    unsafe {
        nix::libc::malloc_trim(0);
    }
}
