//! A job on a pseudoterminal.

use std::fs::File;

use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, openpt, unlockpt};

use super::*;

#[test]
fn the_command_uses_the_terminal_and_the_calling_script_gets_it_back() {
    let cluster = &Cluster::start(1);
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let mut keyboard = File::from(openpt(flags).expect("a pseudoterminal"));
    unlockpt(&keyboard).expect("a pseudoterminal");
    let job = "for _ in 1 2; do read line; echo job $line; done";
    let script = "\"$0\" lock job -- sh -c \"$1\"; echo code $?; read line; echo script $line";
    let mut shell = Command::new("setsid");
    shell.args(["--ctty", "sh", "-c", script, BINARY, job]).current_dir(cluster.path());
    let wrapper = Wrapper::of(shell.stdin(ioctl_tiocgptpeer(&keyboard, flags).expect("its end")));
    for (keys, lines) in [
        ("one\n", &["job one"][..]),
        ("\x1atwo\n", &["job two", "code 0"]), // after Ctrl-Z
        ("three\n", &["script three"]),
    ] {
        keyboard.write_all(keys.as_bytes()).expect("an open terminal");
        lines.iter().for_each(|line| assert_eq!(wrapper.line(), *line));
    }
    assert_eq!(wrapper.exit_code(), Some(0));
}
