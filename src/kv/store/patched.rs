//! A long string that can be edited without copying or hashing all of it.
//!
//! An edit cannot change a string in place, because FEED, a snapshot or a script that is undone may
//! still need the old version. So a *patched* string is an immutable base and a copy-on-write map
//! of the pages that replace parts of it. Whatever neither covers is zero. Its hash is a sum over
//! its pages, so an edit hashes only the pages that it touches.
//!
//! The pages are *joined* with the base when a reader needs all bytes in one piece, or when they
//! have reached a fixed fraction of the length. An edit therefore takes constant amortized time.
//!
//! Whether a string is patched decides how it is hashed, and is part of the replicated state.
//! Whether its pages have been joined is not.

use std::fmt;
use std::ops::Range;
use std::panic::UnwindSafe;
use std::sync::{Arc, LazyLock, Weak};

use byteview::ByteView;
use imbl::OrdMap;

use crate::kv::bytes::Bytes;
use crate::kv::digest::{Digest, Kind, Sum};

/// Up to this length, an edit copies the string. Part of the log format.
pub(in crate::kv) const COPIED_STRING_BYTES_MAX: usize = 8 * 1024;

/// Part of the state hash.
const PAGE_BYTES: usize = 256;

/// The pages hold at most this fraction of the length. Part of the log format.
pub(in crate::kv) const PAGES_DIVISOR: usize = 8;

type Page = [u8; PAGE_BYTES];

/// An offset in a string, and the bytes to be written there.
pub(in crate::kv) type Edit<'a> = (usize, &'a [u8]);

/// One version of a patched string. A clone shares its memory.
#[derive(Clone)]
pub struct PatchedString(Arc<Version>);

struct Version {
    len: usize,
    page_hashes: Sum,
    /// See [`PatchedString::new_bytes`].
    new_bytes: usize,
    /// The index of the entry that has made this version by an edit.
    edited_at: Option<u64>,
    /// The function that joins the parts owns them, so they are freed once it has run.
    joined: LazyLock<Bytes, Box<dyn FnOnce() -> Bytes + Send + UnwindSafe>>,
    parts: Weak<Parts>,
}

#[derive(Clone)]
struct Parts {
    base: Bytes,
    /// By page number.
    pages: OrdMap<usize, Arc<Page>>,
}

impl PatchedString {
    /// Hashes the string, but does not copy it.
    pub(in crate::kv) fn new(base: Bytes) -> PatchedString {
        let len = base.len();
        let page_hashes = hash_pages(&base);
        PatchedString::of_parts(Parts::new(base), len, page_hashes, len, None)
    }

    fn of_parts(
        parts: Parts,
        len: usize,
        page_hashes: Sum,
        new_bytes: usize,
        edited_at: Option<u64>,
    ) -> PatchedString {
        let owned = Arc::new(parts);
        let parts = Arc::downgrade(&owned);
        let joined = LazyLock::new(Box::new(move || owned.join(len)) as _);
        PatchedString(Arc::new(Version { len, page_hashes, new_bytes, edited_at, joined, parts }))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len
    }

    /// About the memory that the last entry to edit the string has allocated for it.
    pub(super) fn new_bytes(&self) -> usize {
        self.0.new_bytes
    }

    /// Whether the entry that is being applied, at this index, has edited the string before.
    pub(in crate::kv) fn was_edited_at(&self, index: u64) -> bool {
        self.0.edited_at == Some(index)
    }

    /// All bytes in one piece. The first call after an edit copies them.
    pub(crate) fn joined(&self) -> &Bytes {
        &self.0.joined
    }

    /// Calls `visit` with consecutive pieces of a range, without joining the pages.
    pub(super) fn for_each_piece(&self, range: Range<usize>, visit: &mut dyn FnMut(&[u8])) {
        match self.0.parts.upgrade() {
            Some(parts) => parts.for_each_piece(range, visit),
            None => visit(&self.joined()[range]),
        }
    }

    /// The next version: padded with zeros to `len` bytes, and with `edits` that lie within those.
    /// `index` is that of the current entry.
    pub(super) fn edited(&self, len: usize, edits: &[Edit<'_>], index: u64) -> Self {
        let is_same_entry = self.0.edited_at.is_none_or(|it| it == index);
        let (mut parts, mut new_bytes) = match self.0.parts.upgrade() {
            Some(parts) => (Parts::clone(&parts), if is_same_entry { self.new_bytes() } else { 0 }),
            None => (Parts::new(self.joined().clone()), len),
        };
        let mut page_hashes = self.0.page_hashes;
        let page_edits = || edits.iter().flat_map(|edit| split_at_pages(*edit));
        if (parts.pages.len() + page_edits().count()) * PAGE_BYTES > len / PAGES_DIVISOR {
            let mut copy = parts.copy(len);
            let mut bytes = copy.get_mut().expect("a copy is not shared");
            for (number, edit) in page_edits() {
                let page = &mut bytes[number * PAGE_BYTES..len.min((number + 1) * PAGE_BYTES)];
                edit_page(number, page, edit, &mut page_hashes);
            }
            drop(bytes);
            return PatchedString::of_parts(
                Parts::new(copy.into()),
                len,
                page_hashes,
                len,
                Some(index),
            );
        }
        for (number, edit) in page_edits() {
            let mut page = [0; PAGE_BYTES];
            parts.read(number * PAGE_BYTES, &mut page);
            edit_page(number, &mut page, edit, &mut page_hashes);
            parts.pages.insert(number, Arc::new(page));
            new_bytes += PAGE_BYTES;
        }
        PatchedString::of_parts(parts, len, page_hashes, new_bytes, Some(index))
    }

    /// The digest of a key that holds this string.
    pub(super) fn digest(&self, key: &[u8]) -> Digest {
        let digest = Digest::of(Kind::PatchedPair).bytes(key).number(self.len() as u64);
        digest.number(self.0.page_hashes.value())
    }

    /// Moves to new allocations, unless the base is shared. Returns about how much was copied.
    pub(super) fn defragment(&mut self) -> usize {
        let Some(&mut Version { len, page_hashes, new_bytes, edited_at, .. }) =
            Arc::get_mut(&mut self.0)
        else {
            return 0;
        };
        let parts = self.0.parts.upgrade().map(Arc::unwrap_or_clone);
        let mut parts = parts.unwrap_or_else(|| Parts::new(self.joined().clone()));
        let copied_bytes = parts.base.defragment(2);
        if copied_bytes > 0 {
            parts.pages = parts.pages.iter().map(|(at, page)| (*at, Arc::new(**page))).collect();
            *self = PatchedString::of_parts(parts, len, page_hashes, new_bytes, edited_at);
        }
        copied_bytes
    }
}

impl Parts {
    fn new(base: Bytes) -> Parts {
        Parts { base, pages: OrdMap::new() }
    }

    fn for_each_piece(&self, range: Range<usize>, visit: &mut dyn FnMut(&[u8])) {
        let mut next = range.start;
        let numbers = range.start / PAGE_BYTES..range.end.div_ceil(PAGE_BYTES);
        for (number, page) in self.pages.range(numbers) {
            let page_start = number * PAGE_BYTES;
            let start = page_start.max(next);
            self.for_each_piece_of_base(next..start, visit);
            next = range.end.min(page_start + PAGE_BYTES);
            visit(&page[start - page_start..next - page_start]);
        }
        self.for_each_piece_of_base(next..range.end, visit);
    }

    fn for_each_piece_of_base(&self, range: Range<usize>, visit: &mut dyn FnMut(&[u8])) {
        static ZEROS: [u8; 4096] = [0; _];
        let len = self.base.len();
        visit(&self.base[range.start.min(len)..range.end.min(len)]);
        for start in (range.start.max(len)..range.end).step_by(ZEROS.len()) {
            visit(&ZEROS[..ZEROS.len().min(range.end - start)]);
        }
    }

    fn read(&self, offset: usize, mut buffer: &mut [u8]) {
        self.for_each_piece(offset..offset + buffer.len(), &mut |piece| {
            buffer.split_off_mut(..piece.len()).expect("it is in the range").copy_from_slice(piece);
        });
    }

    fn copy(&self, len: usize) -> ByteView {
        let mut copy = ByteView::with_size(len);
        self.read(0, &mut copy.get_mut().expect("a new buffer is not shared"));
        copy
    }

    fn join(&self, len: usize) -> Bytes {
        let is_whole = self.pages.is_empty() && self.base.len() == len;
        if is_whole { self.base.clone() } else { self.copy(len).into() }
    }
}

/// The part of an edit for each page that it touches, with the number of that page.
fn split_at_pages((offset, bytes): Edit<'_>) -> impl Iterator<Item = (usize, Edit<'_>)> {
    let (first, rest) = bytes.split_at(bytes.len().min(PAGE_BYTES - offset % PAGE_BYTES));
    let first = (!first.is_empty()).then_some((offset % PAGE_BYTES, first));
    (offset / PAGE_BYTES..).zip(first.into_iter().chain(rest.chunks(PAGE_BYTES).map(|it| (0, it))))
}

fn edit_page(number: usize, page: &mut [u8], (offset, bytes): Edit<'_>, hashes: &mut Sum) {
    hashes.subtract(hash_page(number, page));
    page[offset..offset + bytes.len()].copy_from_slice(bytes);
    hashes.add(hash_page(number, page));
}

fn hash_pages(string: &[u8]) -> Sum {
    string.chunks(PAGE_BYTES).enumerate().map(|(number, page)| hash_page(number, page)).collect()
}

/// The last page counts as padded with zeros, and a page of zeros adds nothing to the sum.
/// Lengthening a string then needs no hashing.
fn hash_page(number: usize, bytes: &[u8]) -> u64 {
    let mut page = [0; PAGE_BYTES];
    page[..bytes.len()].copy_from_slice(bytes);
    if page == [0; PAGE_BYTES] {
        return 0;
    }
    Digest::of(Kind::Element).number(number as u64).bytes(&page).value()
}

impl PartialEq for PatchedString {
    fn eq(&self, other: &PatchedString) -> bool {
        self.joined() == other.joined()
    }
}

impl Eq for PatchedString {}

impl fmt::Debug for PatchedString {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "a patched string of {} bytes", self.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(string: &PatchedString, range: Range<usize>) -> Vec<u8> {
        let mut bytes = Vec::new();
        string.for_each_piece(range, &mut |piece| bytes.extend_from_slice(piece));
        bytes
    }

    #[test]
    fn every_version_equals_a_vector_with_the_same_edits() {
        for seed in 0..20 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut model: Vec<u8> = (0..random.usize(..20_000)).map(|_| random.u8(..)).collect();
            let mut string = PatchedString::new(Bytes::from(&model));
            let mut versions = Vec::new();
            for _ in 0..100 {
                let longest = [2, 2, 2, 600, 5_000][random.usize(..5)];
                let part = vec![random.u8(..3); random.usize(..longest)];
                let offset = random.usize(..model.len() + 6_000);
                let edits =
                    [(offset, &part[..]), (random.usize(..=offset), &part[..part.len() / 2])];
                model.resize(model.len().max(offset + part.len()), 0);
                edits.iter().for_each(|(at, it)| model[*at..][..it.len()].copy_from_slice(it));
                string = string.edited(model.len(), &edits, 1);

                let end = random.usize(..=model.len());
                let range = random.usize(..=end)..end;
                assert_eq!(read(&string, range.clone()), model[range], "seed {seed}");
                assert_eq!(read(&string, offset..offset), [0; 0], "seed {seed}");
                assert_eq!(string.0.page_hashes, hash_pages(&model), "seed {seed}");
                if random.u8(..10) == 0 {
                    string.joined();
                }
                versions.push((string.clone(), model.clone()));
            }
            assert!(versions.iter().all(|(it, model)| **it.joined() == **model), "seed {seed}");
        }
    }

    #[test]
    fn an_edit_allocates_the_same_on_average_whatever_the_length() {
        for len in [100_000, 10_000_000] {
            let mut random = fastrand::Rng::with_seed(1);
            let mut string = PatchedString::new(vec![7; len].into()).edited(len, &[], 0);
            let mut bytes = 0;
            for index in 1..=20_000 {
                string = string.edited(len, &[(random.usize(..len), b"x")], index);
                bytes += string.new_bytes();
                let pages = string.0.parts.upgrade().expect("nothing has joined it").pages.len();
                assert!(pages * PAGE_BYTES <= len / PAGES_DIVISOR);
            }
            assert!(bytes / 20_000 < 10 * PAGE_BYTES, "{bytes} bytes at a length of {len}");
        }
    }

    #[test]
    fn readers_share_one_copy_that_replaces_the_parts() {
        let string = PatchedString::new(vec![7; 50_000].into()).edited(50_000, &[(9, b"x")], 1);
        assert_eq!(string.joined().as_ptr(), string.clone().joined().as_ptr());
        assert!(string.0.parts.upgrade().is_none());
    }

    #[test]
    fn the_digest_covers_the_key_the_length_and_the_place_of_each_page() {
        let digest = |key: &[u8], len, offset| {
            PatchedString::new(Bytes::default()).edited(len, &[(offset, b"x")], 1).digest(key)
        };
        let others = [digest(b"b", 9000, 0), digest(b"a", 9001, 0), digest(b"a", 9000, PAGE_BYTES)];
        assert!(!others.contains(&digest(b"a", 9000, 0)));
    }
}
