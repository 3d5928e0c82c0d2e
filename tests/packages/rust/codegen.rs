//! Uses the parts of the language that need special instructions, and then panics.
#![allow(dead_code)]

use std::{
    alloc::{GlobalAlloc, Layout, System},
    arch::wasm32::*,
    hint::black_box,
    sync::atomic::{AtomicU64, Ordering::SeqCst},
};

struct Counting(AtomicU64);

#[global_allocator]
static ALLOCATOR: Counting = Counting(AtomicU64::new(0));

unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        self.0.fetch_add(1, SeqCst);
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { System.dealloc(block, layout) }
    }
}

#[derive(Debug)]
enum Ring {
    Next(&'static Ring),
    End(i128),
}

static RING: [Ring; 2] = [Ring::Next(&RING[1]), Ring::End(-1 << 100)];

unsafe extern "C-unwind" {
    fn snprintf(to: *mut u8, len: usize, format: *const i8, ...) -> i32;
}

#[inline(never)]
fn out_of_bounds(index: usize) -> u8 {
    [1, 2, 3][index]
}

fn main() {
    assert_eq!(black_box(u128::MAX) / 3 % (1 << 70), 0x15_5555_5555_5555_5555);
    assert_eq!(black_box(i128::MIN).checked_mul(-1), None);
    assert_eq!(black_box(1e30_f64) as u128, 1_000_000_000_000_000_019_884_624_838_656);
    assert_eq!((black_box(f32::NAN) as i8, black_box(-1e9_f32) as i8), (0, -128));
    assert_eq!(format!("{:?}", black_box(&RING[0])), format!("Next(End({}))", -1_i128 << 100));

    let lanes = black_box(i16x8(-1, 2, -3, 4, 5, 6, 7, i16::MAX));
    assert_eq!(i16x8_bitmask(i16x8_add_sat(lanes, lanes)), 0b101);
    let wide = i32x4_shuffle::<2, 1, 0, 3>(i32x4_extend_low_i16x8(lanes), lanes);
    assert_eq!(f32x4_extract_lane::<0>(f32x4_convert_i32x4(wide)), -3.0);
    assert_eq!(u8x16_extract_lane::<15>(u8x16_splat(black_box(7))), 7);

    let mut text = vec![0; 8];
    unsafe { snprintf(text.as_mut_ptr(), 8, c"%d %.1f".as_ptr(), 123, 4.5) };
    assert_eq!(text, b"123 4.5\0");
    assert!(ALLOCATOR.0.compare_exchange(0, 1, SeqCst, SeqCst).is_err());
    out_of_bounds(black_box(3));
}
