//! Writes a snapshot of the server's own state, item by item.

use super::error::SnapshotError;
use super::file::SnapshotFile;
use super::format::{self, FRAME_HEAD_BYTES, Header, ITEM_HEAD_BYTES, Kind};
use super::temporary::{TemporaryFile, no_validation};
use crate::config::limits::SNAPSHOT_ITEM_BYTES_MAX;
use crate::storage::disk::Disk;

/// A snapshot that is being written.
#[derive(Debug)]
pub struct Writer<D: Disk> {
    temporary: TemporaryFile<D>,
    header: Header,
    /// A block is written when the next item would take it beyond this size.
    block_bytes: usize,
    /// The block being filled, after space for its frame's prefix.
    block: Vec<u8>,
    /// The CRC of the previous frame.
    crc: u32,
    items: u64,
}

impl<D: Disk> Writer<D> {
    pub(super) fn begin(
        mut temporary: TemporaryFile<D>,
        header: Header,
        block_bytes: usize,
    ) -> Result<Writer<D>, SnapshotError> {
        if let Err(reason) = header.check() {
            panic!("refusing to write an unreadable snapshot: {reason}");
        }
        let mut frame = format::header_frame(&header);
        let crc = format::finish(0, Kind::Header, &mut frame);
        temporary.append(&frame)?;
        let block = vec![0; FRAME_HEAD_BYTES];
        Ok(Writer { temporary, header, block_bytes, block, crc, items: 0 })
    }

    /// Adds an item. After an error the file is removed and the writer is unusable.
    pub fn item(&mut self, item: &[u8]) -> Result<(), SnapshotError> {
        if item.len() > SNAPSHOT_ITEM_BYTES_MAX {
            self.temporary.discard();
            return Err(SnapshotError::ItemTooLong(item.len()));
        }
        if self.block.len() + ITEM_HEAD_BYTES + item.len() > FRAME_HEAD_BYTES + self.block_bytes {
            self.write_block()?;
        }
        let length = u32::try_from(item.len()).expect("items are bounded");
        self.block.extend(length.to_le_bytes());
        self.block.extend(item);
        self.items += 1;
        Ok(())
    }

    /// Syncs, verifies and renames the file. After `Ok`, no crash can lose the snapshot.
    pub fn finish(mut self) -> Result<SnapshotFile<D>, SnapshotError> {
        self.write_block()?;
        self.block.extend(self.items.to_le_bytes());
        format::finish(self.crc, Kind::End, &mut self.block);
        self.temporary.append(&self.block)?;
        let Header { id, cluster_id, .. } = self.header;
        self.temporary.publish(id, &cluster_id, no_validation).map(|(file, ())| file)
    }

    /// Removes the unfinished file.
    pub fn abandon(mut self) {
        self.temporary.discard();
    }

    /// Writes the current block, unless it is empty.
    fn write_block(&mut self) -> Result<(), SnapshotError> {
        if self.block.len() > FRAME_HEAD_BYTES {
            self.crc = format::finish(self.crc, Kind::Block, &mut self.block);
            self.temporary.append(&self.block)?;
            self.block.truncate(FRAME_HEAD_BYTES);
        }
        Ok(())
    }
}
