//! Keeps small blocks in free lists. rustc allocates millions of them, and the C library spends
//! much of its time splitting and merging blocks.

use std::{
    alloc::{GlobalAlloc, Layout, System},
    cell::Cell,
    ptr,
};

/// The difference between the block sizes of two lists, which is also the alignment of all blocks.
const STEP: usize = 8;

const LISTS: usize = 64;

/// The size of the memory from which new blocks are cut.
const CHUNK: Layout = Layout::new::<[u64; 2048]>();

/// The first block of each list. A free block begins with a pointer to the next one.
struct Allocator([Cell<*mut u8>; LISTS]);

// SAFETY: there is only one thread.
unsafe impl Sync for Allocator {}

#[global_allocator]
static ALLOCATOR: Allocator = Allocator([const { Cell::new(ptr::null_mut()) }; LISTS]);

impl Allocator {
    fn list(&self, layout: Layout) -> Option<&Cell<*mut u8>> {
        self.0.get((layout.size() - 1) / STEP).filter(|_| layout.align() <= STEP)
    }

    #[cold]
    fn refill(&self, layout: Layout) -> *mut u8 {
        let size = layout.size().next_multiple_of(STEP);
        // SAFETY: the blocks lie inside the new chunk, and do not overlap.
        unsafe {
            let chunk = System.alloc(CHUNK);
            if !chunk.is_null() {
                (1..CHUNK.size() / size)
                    .rev()
                    .for_each(|n| self.dealloc(chunk.add(n * size), layout));
            }
            chunk
        }
    }
}

// SAFETY: each list contains only unused blocks that fit all layouts of that list.
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match self.list(layout) {
            None => unsafe { System.alloc(layout) },
            Some(list) if list.get().is_null() => self.refill(layout),
            Some(list) => list.replace(unsafe { *list.get().cast() }),
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        match self.list(layout) {
            None => unsafe { System.dealloc(block, layout) },
            Some(list) => unsafe { *block.cast() = list.replace(block) },
        }
    }

    unsafe fn realloc(&self, block: *mut u8, old: Layout, size: usize) -> *mut u8 {
        unsafe {
            let new = Layout::from_size_align_unchecked(size, old.align());
            if self.list(old).is_none() && self.list(new).is_none() {
                return System.realloc(block, old, size);
            }
            let moved = self.alloc(new);
            if !moved.is_null() {
                ptr::copy_nonoverlapping(block, moved, size.min(old.size()));
                self.dealloc(block, old);
            }
            moved
        }
    }
}
