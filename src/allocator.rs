//! The binary's allocator, and the project's only unsafe code.
//!
//! mimalloc returns freed pages to the system, but keeps them mapped. `ulimit -d` and `ulimit -v`
//! count mapped memory, so a burst of replies would use up such a limit for good. Under these
//! limits, large blocks therefore come from the system's allocator, which unmaps them.

use std::alloc::{GlobalAlloc, Layout, System};
use std::ptr;
use std::sync::LazyLock;

use mimalloc::MiMalloc;
use rustix::process::{Resource, getrlimit};

/// The range for the size of the largest small block. Below it, whole pages would waste too much.
/// Above it, mimalloc does not reuse its pages well.
const THRESHOLD_BYTES_MIN: u64 = 16 * 1024;
const THRESHOLD_BYTES_MAX: u64 = 80 * 1024;

/// Each large block is a mapping, and Linux allows a process about this many. So the threshold
/// rises with the limit.
const MAPPINGS_MAX: u64 = 65_536;

/// The lower of the two limits. It is read only once, because each block must return to the
/// allocator that it came from. Reading it allocates nothing.
pub static LIMIT_BYTES: LazyLock<Option<u64>> = LazyLock::new(|| {
    [Resource::Data, Resource::As].into_iter().filter_map(|it| getrlimit(it).current).min()
});

pub struct Allocator;

fn uses_system(block_bytes: usize) -> bool {
    let block_bytes = block_bytes as u64;
    block_bytes > THRESHOLD_BYTES_MIN
        && LIMIT_BYTES.is_some_and(|it| block_bytes > THRESHOLD_BYTES_MAX.min(it / MAPPINGS_MAX))
}

// SAFETY: Each call passes its caller's guarantees on to one of two sound allocators. The choice
// depends only on the block's size, which the caller must repeat, and on a value that is fixed.
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match uses_system(layout.size()) {
            true => unsafe { System.alloc(layout) },
            false => unsafe { MiMalloc.alloc(layout) },
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        match uses_system(layout.size()) {
            true => unsafe { System.alloc_zeroed(layout) },
            false => unsafe { MiMalloc.alloc_zeroed(layout) },
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        match uses_system(layout.size()) {
            true => unsafe { System.dealloc(block, layout) },
            false => unsafe { MiMalloc.dealloc(block, layout) },
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_bytes: usize) -> *mut u8 {
        match (uses_system(layout.size()), uses_system(new_bytes)) {
            (true, true) => unsafe { System.realloc(block, layout, new_bytes) },
            (false, false) => unsafe { MiMalloc.realloc(block, layout, new_bytes) },
            // SAFETY: The caller guarantees a valid new layout. The two blocks are distinct, and
            // each has at least the copied bytes. After a failure, the old block stays valid.
            _ => unsafe {
                let moved =
                    self.alloc(Layout::from_size_align_unchecked(new_bytes, layout.align()));
                if !moved.is_null() {
                    ptr::copy_nonoverlapping(block, moved, layout.size().min(new_bytes));
                    self.dealloc(block, layout);
                }
                moved
            },
        }
    }
}
