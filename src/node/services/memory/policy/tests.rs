//! Each row is a situation on a server of 256 MiB, mostly from a past fault, and the right
//! decision. Its shares are 64 MiB for an entry, 32 for the clients and 16 for the process.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use super::borrowing::{Borrowing, NonResident, borrowed_bytes, needed_for_overdraft};
use super::eviction::{ClientLoad, Stall};
use super::fragmentation::{Fragmentation, PoolCounts, least_gain_bytes};
use super::pacing::Headroom;
use super::*;

const MIB: u64 = 1 << 20;

static PLAN: LazyLock<MemoryPlan> = LazyLock::new(|| MemoryPlan::by_default(256 * MIB));

fn used(mib: u64) -> Measured<'static> {
    Measured {
        plan: &PLAN,
        limit_bytes: 256 * MIB,
        used_bytes: mib * MIB,
        thread_bytes: 0,
        reserved_bytes: 0,
        has_snapshot: false,
        has_entry: false,
        has_slow_reads: false,
        has_garbage: false,
        client_bytes: 0,
        unread_bytes: 0,
        stalled_bytes: 0,
    }
}

fn unread(used_mib: u64, mib: u64) -> Measured<'static> {
    Measured { client_bytes: mib * MIB, unread_bytes: mib * MIB, ..used(used_mib) }
}

fn stalled(used_mib: u64, mib: u64) -> Measured<'static> {
    Measured { stalled_bytes: mib * MIB, ..unread(used_mib, mib) }
}

fn threads(used_mib: u64, mib: u64) -> Measured<'static> {
    Measured { thread_bytes: mib * MIB, ..used(used_mib) }
}

fn snapshot(used_mib: u64) -> Measured<'static> {
    Measured { has_snapshot: true, ..used(used_mib) }
}

fn garbage(used_mib: u64) -> Measured<'static> {
    Measured { has_garbage: true, ..used(used_mib) }
}

fn reading(used_mib: u64, reserved_mib: u64) -> Measured<'static> {
    Measured { has_slow_reads: true, reserved_bytes: reserved_mib * MIB, ..used(used_mib) }
}

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

#[test]
fn the_applier_waits_only_for_memory_that_it_needs_and_that_will_be_freed() {
    use Wait::*;
    let script = NextBatch::default();
    let get = NextBatch { is_simple: true, ..script };
    let beside_sort = NextBatch { have_reads_borrowed: true, ..script };
    let views = |mib| NextBatch { view_bytes: mib * MIB, ..script };
    let long_log = NextBatch { is_log_too_long: true, ..get };
    let uploads = Measured { unread_bytes: 0, ..unread(200, 100) };
    for (case, memory, batch, expected) in [
        ("paused readers on an empty server", unread(100, 90), script, None),
        ("a burst for paused subscribers", unread(200, 100), get, None),
        ("a SET of 1 MB", unread(200, 100), NextBatch { is_bounded: true, ..script }, None),
        ("a script recalls what they have", unread(200, 100), script, Some(Clients)),
        ("unread replies fill the server", unread(230, 200), get, Some(Clients)),
        ("twice the share is too much", unread(180, 70), script, Some(Clients)),
        ("one overdraft is usual", unread(180, 60), script, None),
        ("replies beside a fragmented heap", unread(235, 25), script, Some(Clients)),
        ("a few replies are not the cause", unread(240, 10), script, None),
        (
            "replies beside as many requests",
            Measured { unread_bytes: 50 * MIB, ..uploads },
            script,
            Some(Clients),
        ),
        ("only the applier frees requests", uploads, script, None),
        ("a sort that fits", reading(114, 0), beside_sort, None),
        ("a sort that takes the entry's memory", reading(114, 100), beside_sort, Some(Reads)),
        ("a search on a fragmented heap", reading(200, 0), views(10), None),
        ("overwrites under a read's view", reading(200, 0), views(20), Some(Views)),
        ("such a view while memory is spare", reading(100, 0), views(50), None),
        ("a small view when nothing is free", reading(240, 0), views(8), Some(Views)),
        ("noise when nothing is free", reading(240, 0), views(2), None),
        ("overwrites during a snapshot", snapshot(200), script, Some(Snapshot)),
        ("reads during that snapshot", snapshot(200), get, None),
        ("a log that a restart could not hold", snapshot(50), long_log, Some(Snapshot)),
        ("replaced results pile up", garbage(200), script, Some(Garbage)),
        ("FLUSHALL while memory is spare", garbage(100), script, None),
    ] {
        assert_eq!(memory.applier_waits_for(batch), expected, "{case}");
    }
}

#[test]
fn a_connection_is_refused_only_for_a_lasting_shortage() {
    for (case, memory, open, expected) in [
        ("an operator on a full server", used(250), 10, true),
        ("many connections on an empty server", used(80), 9000, true),
        ("idle connections fill the server", used(200), 9000, false),
        ("a large read", reading(200, 60), 600, true),
        ("a snapshot", snapshot(200), 600, true),
        ("a script", Measured { has_entry: true, ..used(200) }, 600, true),
        ("a pass of the defragmenter", garbage(200), 600, true),
        ("a long reply", unread(200, 20), 600, true),
        ("nothing is left", snapshot(245), 600, false),
        ("two threads for each connection", threads(200, 30), 600, true),
    ] {
        assert_eq!(memory.admits_connection(open), expected, "{case}");
    }
}

#[test]
fn what_is_free_and_spare_leaves_the_margins() {
    for (case, mib, expected) in [
        ("the margin covers a few threads", threads(200, 4).free_bytes() as isize >> 20, 44),
        ("many threads take half of it", threads(200, 30).free_bytes() as isize >> 20, 48),
        ("a pool stops before memory is short", used(176).spare_bytes(64 * MIB) >> 20, -4),
    ] {
        assert_eq!(mib, expected, "{case}");
    }
}

#[test]
fn slow_clients_keep_what_is_spare_and_give_back_what_is_recalled() {
    let rule = |used: usize, spare| used.max(32 << 20).saturating_add_signed(spare).max(32 << 20);
    // At each measurement: what is used, what the clients hold, and what their sockets do.
    for (case, steps, recalled, expected) in [
        ("a burst beside a store of 60 MB", &[[186, 90, 16]][..], 0, 107),
        ("the same after a recall", &[[186, 90, 16]], 64, 59),
        ("a thousand full sockets", &[[130, 120, 100]], 0, 109),
        ("the kernel keeps them after evictions", &[[130, 120, 100], [70, 60, 50]], 0, 109),
        ("the clients have read everything", &[[130, 120, 100], [10, 0, 0]], 0, 209),
        ("an eviction frees no page", &[[222, 150, 0], [222, 140, 0]], 0, 147),
        ("a few survivors keep the pages", &[[200, 150, 0], [180, 30, 0]], 64, 19),
        ("the pages have been freed", &[[200, 150, 0], [100, 30, 0]], 64, 149),
        ("only a large request's margin is lacking", &[[200, 150, 0], [150, 30, 0]], 192, 99),
        ("nobody is left to evict", &[[200, 150, 0], [200, 1, 0]], 64, 32),
        ("a full store takes no share away", &[[230, 40, 0], [220, 30, 0]], 64, 32),
    ] {
        let mut borrowing = Borrowing::default();
        borrowing.recalled_bytes = recalled * MIB;
        let allowed = steps.iter().fold(0, |_, [used, held, sockets]| {
            let non_resident = NonResident { socket_bytes: sockets * MIB, unallocated_bytes: MIB };
            borrowing.allowed_bytes(&unread(*used, *held), non_resident, rule)
        });
        assert_eq!(allowed >> 20, expected, "{case}");
    }
    let left_for_requests = |slow| 32 - (slow - borrowed_bytes(slow, 200, 32));
    assert_eq!([100, 160, 200].map(left_for_requests), [32, 20, 0]);
}

#[test]
fn a_large_request_waits_for_the_memory_of_its_copies() {
    for (case, memory, mib, expected) in [
        ("a usual request on a full server", used(240), 4, true),
        ("the longest value", used(180), 16, true),
        ("the longest value beside a full store", used(200), 16, false),
        ("a snapshot copies it too", snapshot(180), 16, false),
        ("stalled readers leave nothing for a script", stalled(180, 50), 16, false),
        ("they leave enough for both", stalled(120, 50), 16, true),
        ("they are within the share", stalled(180, 30), 16, true),
        ("readers that make progress cannot be evicted", unread(180, 50), 16, true),
    ] {
        let needed = copies_bytes(32 << 20, mib << 20).map_or(0, |it| memory.needed_for_large(it));
        assert_eq!(needed <= memory.free_bytes(), expected, "{case}");
    }
}

#[test]
fn a_snapshot_is_loaded_beside_the_old_state_only_if_an_entry_fits_too() {
    for (case, memory, file_mib, keys, expected) in [
        ("a new server", used(10), 30, 1000, (true, true)),
        ("a follower with scripts to run", used(100), 30, 1000, (true, false)),
        ("a returning server with a full store", used(100), 80, 1000, (false, false)),
        ("short keys", used(100), 30, 1_200_000, (false, false)),
    ] {
        let bytes = file_mib * MIB;
        let fits = (memory.may_fit_beside(bytes, keys), memory.surely_fits_beside(bytes));
        assert_eq!(fits, expected, "{case}");
    }
}

#[test]
fn pipelines_do_not_lose_the_overdraft_by_what_they_have_borrowed() {
    for (case, used_mib, slow_mib, expected) in [
        ("the memory of an entry is free", 176, 0, true),
        ("something else has taken a part of it", 180, 0, false),
        ("the first replies of a pipeline have", 180, 4, true),
        ("those of four pipelines", 192, 16, true),
        ("paused readers have taken most of it", 220, 100, false),
    ] {
        let needed_bytes = needed_for_overdraft(64 * MIB, slow_mib * MIB);
        assert_eq!(used(used_mib).free_bytes() >= needed_bytes, expected, "{case}");
    }
}

/// All that the connections hold waits for slow clients.
fn load(used_mib: usize, allowed_mib: usize, waiting: usize) -> ClientLoad {
    ClientLoad {
        limit_bytes: 32 << 20,
        allowed_bytes: allowed_mib << 20,
        used_bytes: used_mib << 20,
        slow_bytes: used_mib << 20,
        waiting,
        is_recalled: false,
    }
}

fn stall(kib: usize, duration_ms: u64) -> Stall {
    Stall { bytes: kib << 10, slow_bytes: kib << 10, duration: ms(duration_ms), ..Stall::default() }
}

#[test]
fn pipelines_are_deadlocked_only_if_they_are_why_memory_is_used_up() {
    for (case, load, stuck_mib, expected) in [
        ("they hold the whole budget", load(32, 32, 2), 31, true),
        ("a large request waits for their memory", load(20, 32, 2), 18, true),
        ("paused clients may keep what they have borrowed", load(40, 52, 2), 18, true),
        ("it has been recalled", load(100, 32, 2), 31, false),
        ("a slow reader holds more", load(32, 32, 2), 15, false),
        ("they only queue behind a huge request", load(4, 32, 2), 4, false),
    ] {
        assert_eq!(load.is_deadlocked(stuck_mib << 20), expected, "{case}");
    }
}

#[test]
fn a_stalled_client_is_evicted_only_if_that_helps_others_that_lack_memory() {
    let worker = stall(4000, 3000);
    let small = stall(100, 3000);
    let spare = load(60, 200, 5);
    let full = load(32, 32, 1);
    let by_setting = |kib: usize| Stall { slow_bytes: kib << 10, has_overdraft: true, ..worker };
    let recalled = |load| ClientLoad { is_recalled: true, ..load };
    let repeating =
        |kib: usize| Stall { repeated_bytes: (99 * kib) << 10, ..stall(100 * kib, 3000) };
    for (case, load, stalls, expected) in [
        ("paused pipelines on an empty server", spare, vec![worker; 15], vec![]),
        ("beyond an explicit budget", spare, vec![by_setting(0)], vec![0]),
        ("what a socket would have held", spare, vec![by_setting(3900)], vec![]),
        ("twice what a socket holds", spare, vec![by_setting(2000)], vec![0]),
        ("the others can take turns", load(180, 200, 1), vec![worker], vec![]),
        (
            "uploads fill the rest",
            ClientLoad { used_bytes: 198 << 20, ..load(170, 200, 9) },
            vec![worker],
            vec![],
        ),
        ("a full store leaves nothing spare", load(10, 32, 1), vec![worker], vec![0]),
        ("little is left for the others", load(195, 200, 1), vec![worker], vec![0]),
        ("nobody needs the rest", load(195, 200, 0), vec![worker], vec![]),
        ("a lone pipeline", full, vec![Stall { is_waiting: true, ..worker }], vec![]),
        ("a lone long reply", load(35, 32, 0), vec![worker], vec![]),
        ("it repeats one long value", load(40, 32, 0), vec![repeating(4000)], vec![0]),
        ("it repeats one short value", load(40, 32, 0), vec![repeating(200)], vec![]),
        ("repeats do not spare the others", full, vec![repeating(200), worker], vec![1]),
        ("many unread GETs", load(60, 32, 0), vec![worker], vec![0]),
        ("a large request recalls memory", recalled(load(62, 60, 0)), vec![worker], vec![0]),
        ("it has got enough", recalled(load(58, 60, 0)), vec![worker], vec![]),
        ("the largest goes first", full, vec![worker, stall(9000, 3000)], vec![1, 0]),
        ("an idle transaction", full, vec![small], vec![]),
        ("it keeps the overdraft", full, vec![Stall { has_overdraft: true, ..small }], vec![0]),
        ("a far larger one is about to go", full, vec![worker, stall(90_000, 100)], vec![]),
        ("the rest is not worth it", full, vec![worker, stall(1000, 3000)], vec![0]),
        ("many of a similar size", full, vec![stall(5000, 600), stall(4000, 600)], vec![0, 1]),
        ("only the largest get less time", full, vec![stall(9000, 600), stall(4000, 600)], vec![0]),
    ] {
        let candidates = load.candidates(stalls.into_iter().enumerate().collect(), ms(500));
        let evicted = candidates.into_iter().filter(|it| load.needs_memory_of(it.1));
        assert_eq!(Vec::from_iter(evicted.map(|it| it.0)), expected, "{case}");
    }
}

#[test]
fn the_timeout_falls_while_evictions_do_not_suffice() {
    for (case, load, before, expected) in [
        ("thousands wait to be admitted", load(30, 32, 1000), 1000, Some(500)),
        ("a short pause stays harmless", load(60, 32, 0), 250, Some(250)),
        ("one eviction was enough", load(30, 32, 0), 1000, None),
    ] {
        assert_eq!(load.shorter_timeout(ms(before)), expected.map(ms), "{case}");
    }
}

#[test]
fn a_listener_is_dropped_only_for_a_backlog_that_cannot_be_borrowed() {
    let exceeded = ClientLoad { slow_bytes: 60 << 20, ..load(100, 200, 0) };
    for (case, load, mib, slow_mib_max, expected) in [
        ("a burst for paused subscribers", load(100, 130, 0), 2, 1000, false),
        ("one subscriber beyond the share", load(100, 200, 0), 100, 1000, false),
        ("other clients exceed the budget", exceeded, 2, 1000, false),
        ("no memory is left", load(140, 130, 0), 2, 1000, true),
        ("a subscriber that keeps up", load(140, 130, 0), 1, 1000, false),
        ("within an explicit budget", load(20, 200, 0), 20, 4, false),
        ("beyond an explicit budget", exceeded, 6, 4, true),
    ] {
        assert_eq!(load.drops_listener(mib << 20, 1 << 20, slow_mib_max << 20), expected, "{case}");
    }
}

#[test]
fn a_snapshot_speeds_up_and_then_slows_the_writes_gradually() {
    // The store, what is used at the start and now, the log's growth, and the progress in percent.
    for (case, [store, start, now, log, percent], is_urgent, pause_ms) in [
        ("no writes", [70, 76, 76, 0, 0], false, 0..1),
        ("no writes until the end", [70, 76, 76, 0, 100], false, 0..1),
        ("a store from a larger server", [260, 266, 266, 0, 0], true, 500..501),
        ("a few writes", [70, 76, 79, 0, 0], false, 0..1),
        ("in step with the progress", [70, 76, 106, 0, 90], false, 0..1),
        ("slightly ahead of it", [70, 76, 84, 0, 0], true, 0..1),
        ("half of the headroom is gone", [70, 76, 126, 0, 0], true, 10..25),
        ("all of it is gone", [70, 76, 176, 0, 0], true, 500..501),
        ("the size was underestimated", [70, 76, 176, 0, 300], true, 500..501),
        ("only the log grows", [70, 76, 76, 100, 0], true, 500..501),
        ("earlier snapshots have left gaps", [70, 166, 166, 0, 0], true, 50..150),
        ("a raised limit on the store", [170, 176, 176, 0, 0], true, 0..1),
    ] {
        let mut headroom = Headroom::new(&used(start), store * MIB, 0);
        headroom.pause(&used(start), 0, 0);
        let pause = headroom.pause(&used(now), log * MIB, percent).as_millis();
        assert!(headroom.is_urgent == is_urgent && pause_ms.contains(&pause), "{case}: {pause} ms");
    }
}

fn pool_counts(uncounted_mib: u64, slow_read_mib: u64) -> PoolCounts {
    PoolCounts { uncounted_bytes: uncounted_mib * MIB, slow_read_bytes: slow_read_mib * MIB }
}

/// A pass of 100 ms has just left this much uncounted.
fn after_pass(baseline_mib: u64, now: Instant) -> Fragmentation {
    let mut state = Fragmentation::default();
    state.end_pass(now..now, ms(100));
    state.baseline_bytes = baseline_mib * MIB;
    state
}

#[test]
fn the_store_is_defragmented_only_if_that_can_gain_much() {
    let gain_mib = |store_mib| least_gain_bytes(&used(0), store_mib * MIB) / MIB;
    assert_eq!([1, 60, 150].map(gain_mib), [8, 15, 21]);
    // What was uncounted and charged to reads at one check, and is uncounted at a later one.
    for (case, memory, [uncounted, reads], later, after_ms, expected) in [
        ("value sizes drift", used(100), [30, 0], 50, 2000, true),
        ("the last pass could not free it", used(100), [30, 0], 35, 2000, false),
        ("the last pass did free it", used(100), [5, 0], 35, 2000, true),
        ("a slow read was charged in advance", used(100), [0, 60], 35, 2000, false),
        ("a snapshot was charged with it", snapshot(100), [0, 0], 35, 2000, false),
        ("too soon after a pass", used(100), [30, 0], 50, 500, false),
        ("memory is short", used(200), [30, 0], 50, 500, true),
    ] {
        let now = Instant::now();
        let mut state = after_pass(30, now);
        state.observe(&memory, pool_counts(uncounted, reads), now);
        let is_due = state.is_pass_due(&memory, later * MIB, 30 * MIB, now + ms(after_ms));
        assert_eq!(is_due, expected, "{case}");
    }
}

#[test]
fn growth_is_refused_only_while_fragmentation_keeps_memory_short() {
    for (case, memory, uncounted_mib, [total_ms, pass_ms], expected) in [
        ("no pass can free it", used(235), 150, [3000, 0], true),
        ("a short peak", used(235), 150, [1000, 0], false),
        ("a pass has taken the time", used(235), 150, [3000, 2500], false),
        ("the pools hold the memory", used(235), 20, [3000, 0], false),
        ("enough is free", used(200), 150, [3000, 0], false),
    ] {
        let now = Instant::now();
        let counts = pool_counts(uncounted_mib, 0);
        let mut state = after_pass(uncounted_mib, now);
        state.observe(&memory, counts, now);
        state.end_pass(now..now + ms(pass_ms), Duration::ZERO);
        assert_eq!(state.observe(&memory, counts, now + ms(total_ms)), expected, "{case}");
    }
}
