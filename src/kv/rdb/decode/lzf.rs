//! Decompresses LZF: a sequence of literal runs and of references to earlier output.
//!
//! ```text
//! 000LLLLL                      the next L + 1 bytes
//! LLLDDDDD DDDDDDDD             L + 2 bytes from D + 1 bytes back
//! 111DDDDD LLLLLLLL DDDDDDDD    L + 9 bytes from D + 1 bytes back
//! ```

/// Three bytes expand to at most 264.
pub(in crate::kv::rdb) const EXPANSION_MAX: u64 = 88;

pub(super) const MALFORMED: &str = "a compressed string is malformed";

/// Returns `None` unless the input expands to exactly `len` bytes.
pub(super) fn decompress(mut input: &[u8], len: usize) -> Option<Vec<u8>> {
    let mut output = Vec::with_capacity(len);
    while let Some(&control) = input.split_off_first() {
        let high = usize::from(control >> 5);
        let low = usize::from(control & 0x1f);
        let space = len - output.len();
        if high == 0 {
            output.extend_from_slice(input.split_off(..=low).filter(|run| run.len() <= space)?);
            continue;
        }
        let extra = if high == 7 { usize::from(*input.split_off_first()?) } else { 0 };
        let end = output.len() + Some(high + extra + 2).filter(|run| *run <= space)?;
        let distance = (low << 8 | usize::from(*input.split_off_first()?)) + 1;
        let start = output.len().checked_sub(distance)?;
        // A reference may overlap its own output, which then repeats.
        while output.len() < end {
            let available = (output.len() - start).min(end - output.len());
            output.extend_from_within(start..start + available);
        }
    }
    (output.len() == len).then_some(output)
}
