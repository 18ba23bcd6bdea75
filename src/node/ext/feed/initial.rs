//! The keys that a feed with INITIAL sends before its first change.
//!
//! They come from a copy-on-write view of the store, as fast as the client reads them. A view keeps
//! alive whatever is overwritten meanwhile. When memory is short, the thread `feed-views` drops
//! the view, which ends the feed. That thread also frees the finished views, because that can take
//! long.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, unbounded};

use super::change_buffer::{Page, weight};
use crate::config::memory::Pool;
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::store::{Event, Store};
use crate::locks::Mutex;
use crate::node::context::{Node, Setup};
use crate::node::spawner::LazyThread;

const CHECK_INTERVAL: Duration = Duration::from_millis(2);

/// `None` once it has been dropped for lack of memory.
type View = Arc<Mutex<Option<Store>>>;

/// The channel to the thread `feed-views`. A connection sends one view for each feed.
pub struct Views {
    opened: Sender<View>,
    pub(super) thread: LazyThread,
}

/// The keys that a feed has yet to send.
pub struct InitialKeys {
    view: View,
    database: Database,
    prefix: Bytes,
    /// `None` after the last page.
    next_key: Option<Bytes>,
    /// The first index whose changes the view lacks.
    from: u64,
}

impl Views {
    pub fn new(setup: &Setup) -> Views {
        let (opened, views) = unbounded();
        Views { opened, thread: setup.threads.lazy("feed-views", move |node| run(node, &views)) }
    }

    /// `store` has the changes before index `from`. The thread must have been started.
    pub fn open(&self, store: &Store, keys: (Database, &[u8]), from: u64) -> InitialKeys {
        let view = Arc::new(Mutex::new(Some(store.clone())));
        let prefix = Bytes::from(keys.1);
        self.opened.send(Arc::clone(&view)).expect("the thread never ends");
        InitialKeys { view, database: keys.0, next_key: Some(prefix.clone()), prefix, from }
    }
}

impl InitialKeys {
    /// Reads the next keys, if the client `has_memory` for their size in bytes. The page reports no
    /// progress, because a feed cannot resume before its last key. `None` if the view is gone.
    pub fn read_if(&mut self, has_memory: impl FnOnce(usize) -> bool) -> Option<Page> {
        let keys = (self.database, &self.prefix[..]);
        let first = self.next_key.as_ref()?;
        let (mut changes, next_key) = self.view.lock().as_ref()?.list_as_events(keys, first);
        if !changes.is_empty() && !has_memory(changes.iter().map(|it| weight(it.bytes())).sum()) {
            return Some(Page { is_postponed: true, ..Page::default() });
        }
        self.next_key = next_key;
        changes.iter_mut().for_each(Event::join_string);
        Some(Page { changes, ..Page::default() })
    }

    /// The index at which the changes continue, once all keys have been read.
    pub fn ready_index(&self) -> Option<u64> {
        self.next_key.is_none().then_some(self.from)
    }
}

fn run(node: &Node, opened: &Receiver<View>) {
    let gauge = &node.memory.gauge;
    // What a view keeps alive cannot be counted, so it is charged with the growth of the process.
    // The allowance lets a quick client finish on a server whose memory is short for other reasons.
    let with_limit = |view| (view, gauge.used_bytes() + gauge.plan.bytes(Pool::SlowReads));
    for first in opened {
        let mut views = vec![with_limit(first)];
        while !views.is_empty() {
            thread::sleep(CHECK_INTERVAL);
            views.extend(opened.try_iter().map(with_limit));
            let is_short = gauge.measure().is_short_for(Pool::Entry);
            let used_bytes = gauge.used_bytes();
            let must_go = |(view, bytes_max): &mut (View, u64)| {
                Arc::strong_count(view) == 1 || is_short && used_bytes > *bytes_max
            };
            for (view, _) in views.extract_if(.., must_go) {
                let _freed_without_the_lock = view.lock().take();
            }
        }
    }
}
