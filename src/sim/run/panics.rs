//! Turns a failed assertion in the server into a violation, whether or not panics unwind.
//!
//! A release build aborts on panic, because a server must not outlive one of its threads. It aborts
//! only when the panic hook returns, though. So there each run gets a thread of its own, whose hook
//! passes the failure to the caller and then blocks forever. Only a failed run leaves such a
//! thread behind. Its memory is never freed, and the panic hook can no longer be replaced.

use std::any::Any;
use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::sync::{Once, mpsc};
use std::thread;

use crate::sim::base::{ASSERTION, CheckResult, Violation};
use crate::sim::world::Progress;

/// How far a run came, and whether it passed.
pub(super) type Ending = (Progress, CheckResult);

/// What the panic hook does on a thread that runs a seed.
enum OnPanic {
    /// Nothing, because the panic is caught and reported.
    Unwind,
    /// Sends the run's ending, and blocks if the process would abort.
    Send(mpsc::Sender<Ending>),
}

thread_local! {
    static ON_PANIC: RefCell<Option<OnPanic>> = const { RefCell::new(None) };
}

/// Executes `run`, which simulates one world. A panic in it becomes a violation.
pub(super) fn catch(run: impl FnOnce() -> CheckResult + Send + 'static) -> Ending {
    if cfg!(panic = "unwind") { catch_by_unwinding(run) } else { catch_on_own_thread(run) }
}

fn catch_by_unwinding(run: impl FnOnce() -> CheckResult) -> Ending {
    begin(OnPanic::Unwind);
    let result = panic::catch_unwind(AssertUnwindSafe(run));
    ON_PANIC.set(None);
    (Progress::take(), result.unwrap_or_else(|payload| Err(violation(&*payload))))
}

fn catch_on_own_thread(run: impl FnOnce() -> CheckResult + Send + 'static) -> Ending {
    // The active mutant is a property of the thread.
    #[cfg(feature = "lab")]
    let run = {
        let mutant = crate::lab::switched_off();
        move || match mutant {
            Some(rule) => crate::lab::without(rule, run),
            None => run(),
        }
    };
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        begin(OnPanic::Send(sender.clone()));
        let result = run();
        let _ = sender.send((Progress::take(), result));
    });
    receiver.recv().expect("a run ends by returning or by panicking")
}

fn begin(on_panic: OnPanic) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous_hook = panic::take_hook();
        panic::set_hook(Box::new(move |info| match ON_PANIC.take() {
            None => previous_hook(info),
            Some(OnPanic::Unwind) => Progress::note_panic(info.location()),
            Some(OnPanic::Send(sender)) => send_and_block(&sender, info),
        }));
    });
    ON_PANIC.set(Some(on_panic));
    Progress::begin();
}

fn send_and_block(sender: &mpsc::Sender<Ending>, info: &PanicHookInfo) {
    Progress::note_panic(info.location());
    let _ = sender.send((Progress::take(), Err(violation(info.payload()))));
    #[cfg(not(panic = "unwind"))]
    loop {
        thread::park();
    }
}

fn violation(payload: &(dyn Any + Send)) -> Violation {
    let text = payload.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| payload.downcast_ref::<&str>().copied());
    Violation { property: ASSERTION, detail: text.unwrap_or("a panic without a message").into() }
}

#[cfg(test)]
mod tests {
    use super::super::{Options, simulate};
    use super::*;
    use crate::sim::base::Trace;
    use crate::sim::nemesis::Kinds;
    use crate::sim::plan::Scenario;
    use crate::sim::world::Window;

    #[test]
    fn a_panic_is_reported_alike_with_and_without_unwinding() {
        let options = Options { break_at: Some(901), ..Options::default() };
        let run = || {
            let options = options.clone();
            let scenario = Scenario::draw(7, Some(3), Kinds::ALL);
            let window = Window { steps: 800..902, last_reply: None };
            move || simulate(&options, scenario, Trace::from(800), Some(window))
        };
        let unwound = catch_by_unwinding(run());
        let blocked = catch_on_own_thread(run());
        assert_eq!(format!("{unwound:?}"), format!("{blocked:?}"));
        let (progress, result) = blocked;
        assert_eq!(result.map_err(|it| it.detail), Err("an assertion broken on purpose".into()));
        assert_eq!(progress.stats.steps, 901);
        assert!(!progress.transcript.is_empty());
        assert!(progress.capture.is_some_and(|it| it.recorder.position() > 0));
    }
}
