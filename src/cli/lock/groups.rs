//! The process groups of the command and all its descendants.
//!
//! A program such as `timeout` or `setsid` leaves the command's group. On Linux, `lock` adopts the
//! job's orphans, so every descendant can be reached through the parents that `/proc` lists. Other
//! systems know only the command's own group. Signals go to groups and not to single processes, so
//! that a process cannot escape by forking at that moment.

use std::collections::HashSet;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, process, thread};

use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpid, kill_process_group, test_kill_process_group};
use serde::{Deserialize, Serialize};

const EXEC_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Default, Serialize, Deserialize)]
pub struct Groups {
    /// The process that holds the lock.
    supervisor: i32,
    /// The groups that are no part of the job, although the supervisor may have children in them.
    excluded: HashSet<i32>,
    pub ids: HashSet<i32>,
    /// Once this is set, a group in any other session is a daemon, and no part of the job.
    pub only_session: Option<i32>,
    daemons: HashSet<i32>,
}

struct Process {
    id: i32,
    parent: i32,
    group: i32,
    session: i32,
}

impl Groups {
    /// Makes this process the parent of the job's orphans. Call it before the command starts. The
    /// children until then are no part of the job: they are the watchdog, and processes that a
    /// shell had started before it replaced itself with this program.
    pub fn start_adopting() -> Groups {
        #[cfg(target_os = "linux")]
        let _may_be_unsupported = rustix::process::set_child_subreaper(Some(getpid()));
        let supervisor = getpid().as_raw_pid();
        let others = processes().into_iter().filter(|it| [it.id, it.parent].contains(&supervisor));
        Groups { supervisor, excluded: others.map(|it| it.group).collect(), ..Groups::default() }
    }

    /// Call it often: the id of an empty group can be given to an unrelated one.
    pub fn remove_empty(&mut self) {
        let exists = |group| test_kill_process_group(group) != Err(Errno::SRCH);
        self.ids.retain(|id| group(*id).is_some_and(exists));
    }

    /// Adds the groups that descendants have created. It reads the whole process table.
    pub fn discover(&mut self) {
        let mut candidates = processes();
        let mut parents = HashSet::from([self.supervisor]);
        candidates.retain(|it| !self.excluded.contains(&it.group));
        while let Some(position) = candidates
            .iter()
            .position(|it| parents.contains(&it.parent) || self.ids.contains(&it.group))
        {
            let member = candidates.swap_remove(position);
            parents.insert(member.id);
            if self.only_session.is_some_and(|session| session != member.session) {
                self.ids.remove(&member.group);
                self.daemons.insert(member.group);
            } else {
                self.ids.insert(member.group);
            }
        }
    }

    /// Also excludes the processes that leave the supervisor's session later.
    pub fn exclude_daemons(&mut self) {
        self.only_session = read_process(self.supervisor).map(|it| it.session);
        self.discover();
    }

    /// The groups of the supervisor's own children: the command, and the adopted orphans.
    pub fn topmost(&self) -> impl Iterator<Item = i32> {
        let children = processes().into_iter().filter(|it| it.parent == self.supervisor);
        let members = children.filter(|it| self.only_session.is_none_or(|id| id == it.session));
        members.map(|it| it.group).filter(|id| !self.excluded.contains(id))
    }

    /// The name and the id of one process in each group of daemons.
    pub fn describe_daemons(&self) -> Vec<String> {
        let mut groups = self.daemons.clone();
        let all = if groups.is_empty() { Vec::new() } else { processes() };
        let daemons = all.into_iter().filter(|it| groups.remove(&it.group));
        daemons.map(|it| format!("{:?} (process {})", program_name(it.id), it.id)).collect()
    }

    pub fn signal_all(&mut self, signal: Signal) {
        self.discover();
        self.ids.iter().for_each(|id| signal_group(*id, signal));
    }
}

pub fn signal_group(id: i32, signal: Signal) {
    let _may_be_empty = group(id).map(|group| kill_process_group(group, signal));
}

/// A signal for group 1 would go to every process.
fn group(id: i32) -> Option<Pid> {
    if id > 1 { Pid::from_raw(id) } else { None }
}

/// Empty if there is no `/proc`, or if it shows the ids of another namespace.
fn processes() -> Vec<Process> {
    let own_id = process::id().to_string();
    let is_ours = fs::read_link("/proc/self").is_ok_and(|id| id == Path::new(&own_id));
    let entries = fs::read_dir("/proc").ok().filter(|_| is_ours).into_iter().flatten().flatten();
    entries.filter_map(|entry| read_process(entry.file_name().to_str()?.parse().ok()?)).collect()
}

/// `setsid` starts its program only after it has left the session.
fn program_name(id: i32) -> String {
    let read = || fs::read_to_string(format!("/proc/{id}/comm")).unwrap_or_default();
    let start = Instant::now();
    while read() == "setsid\n" && start.elapsed() < EXEC_TIMEOUT {
        thread::sleep(Duration::from_millis(1));
    }
    read().trim_end().to_owned()
}

fn read_process(id: i32) -> Option<Process> {
    let stat = fs::read(format!("/proc/{id}/stat")).ok()?;
    // The numbers follow the state, and a name in parentheses that may contain any bytes.
    let after_name = str::from_utf8(stat.rsplit(|byte| *byte == b')').next()?).ok()?;
    let mut fields = after_name.split_whitespace().skip(1).map_while(|it| it.parse().ok());
    Some(Process { id, parent: fields.next()?, group: fields.next()?, session: fields.next()? })
}
