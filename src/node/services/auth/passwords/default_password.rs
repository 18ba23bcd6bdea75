//! Submits the passwords of `default` that come from this server's files: the first password, and
//! a reset.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use super::file::PasswordFile;
use super::reset;
use crate::kv::reply::Reply;
use crate::kv::users::UserChange;
use crate::node::context::Node;
use crate::node::notifier::Wakeups;
use crate::node::services::auth::users;
use crate::node::services::problems::Problem;
use crate::server::gateway::answer::Answer;

const RETRY_INTERVAL: Duration = Duration::from_millis(50);

const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// It is woken at each SIGHUP.
pub fn run(node: &Node, sighups: &Wakeups) {
    reset_if_requested(node);
    if let PasswordFile::Read { hash, .. } = node.auth.password_file {
        // The recovered log may end in a first password that was never committed.
        while !(node.has_leader() && matches!(node.catch_up(READ_TIMEOUT), Answer::Done(_))) {
            thread::sleep(RETRY_INTERVAL);
        }
        if node.auth.directory.current().awaits_first_password
            && submit(node, &UserChange::FirstPassword(hash)) == Reply::Ok
        {
            log::info!("the user default has its first password, from [auth] password_file");
        }
        warn_if_ignored(node);
    }
    while sighups.wait() {
        reset_if_requested(node);
    }
}

/// SIGHUP. A thread that starts now looks for the file anyway.
pub fn reload(node: &Node) {
    if node.auth.default_password.is_started() {
        node.auth.reset_check.notify();
    }
    node.auth.default_password.start_if(|| reset::is_requested(&node.config.data));
}

pub fn problems(node: &Node, out: &mut Vec<Problem>) {
    let has_file = matches!(node.auth.password_file, PasswordFile::Read { .. });
    if !node.readiness.has_replayed() || node.auth.directory.requires_authentication() {
        return;
    }
    if let Some(port) = node.auth.directory.exposed_port() {
        out.push(Problem::error(
            "default-locked",
            format!(
                "this server admits nobody as the user default, because that user has nopass and \
                 other hosts can reach {port}"
            ),
            "run `ACL SETUSER default >PASSWORD` on another server, or `raft-server \
             reset-password`, or restart with [auth] no_password = true",
        ));
    } else if has_file {
        out.push(Problem::warning(
            "authentication-off",
            "authentication is off although [auth] password_file is set, because the user default \
             has nopass",
            "turn it on with `ACL SETUSER default >PASSWORD`",
        ));
    }
}

/// Tells an operator who has edited the file that it has no effect.
fn warn_if_ignored(node: &Node) {
    if !node.auth.directory.requires_authentication() {
        return; // this is in the list of problems
    }
    let auth = Arc::clone(&node.auth);
    if node.auth.hashers().and_then(|it| it.run(move || auth.compare_password_file()))
        == Some(false)
    {
        log::warn!(
            "[auth] password_file is ignored: the user default has another password. Change it \
             with ACL SETUSER, or with `raft-server reset-password` if it is lost"
        );
    }
}

fn reset_if_requested(node: &Node) {
    let data = &node.config.data;
    let file = reset::path(&node.config.data);
    let file = file.display();
    let hash = match reset::read(data) {
        Ok(Some(hash)) => hash,
        Ok(None) => return,
        Err(error) => return log::error!("the password is not reset: cannot read {file}: {error}"),
    };
    log::info!("found {file}: the reset waits for a leader and cluster version 6");
    let outcome = submit(node, &UserChange::ResetDefault(hash));
    if let Some(error) = outcome.as_error() {
        return log::error!("the password is not reset: {file}: {error}");
    }
    if let Err(error) = reset::remove(data, &hash) {
        log::error!("cannot remove {file}, which has been used; remove it: {error}");
    }
    if outcome == Reply::Nothing {
        return log::info!("the reset in {file} was already done");
    }
    users::wait_for_peers(node);
    log::warn!("the user default has been reset: it has all rights, and only the new password");
}

/// Retries until the change is done. Executing it twice does no harm.
fn submit(node: &Node, change: &UserChange) -> Reply {
    loop {
        if node.has_leader()
            && let Answer::Done(outcome) = users::submit(node, change, 0)
        {
            return outcome;
        }
        thread::sleep(RETRY_INTERVAL);
    }
}
