//! The user of a fuzzed session, and an independent check of the requests that reach the server.

use std::sync::{Arc, LazyLock};

use raft_server::internals::kv::request::{Action, Query, Statement};
use raft_server::internals::kv::users::{KeyPattern, Rule, User};
use raft_server::internals::protocol::acl::Rights;
use raft_server::internals::protocol::types::{ClientRequest, ServerCommand};
use raft_server::internals::protocol::{Introspection, Session};

/// The only key that the restricted user may access.
const KEY: &str = "k";

static RESTRICTED: LazyLock<Arc<Rights>> = LazyLock::new(|| {
    let rules = [Rule::AllCommands, Rule::Keys(KeyPattern::new(KEY.into(), true, true))];
    Arc::new(Rights::of(b"ann", &User::with_rules(rules).expect("valid rules")))
});

/// How a session starts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Login {
    Unrestricted,
    Restricted,
    Unauthenticated,
}

impl Login {
    pub fn of(seed: u64) -> Login {
        match seed % 8 {
            0 => Login::Unauthenticated,
            1..4 => Login::Restricted,
            _ => Login::Unrestricted,
        }
    }

    pub fn start(self, session: &mut Session) {
        match self {
            Login::Unrestricted => {}
            Login::Restricted => session.set_rights(Some(Arc::clone(&RESTRICTED))),
            Login::Unauthenticated => session.set_rights(None),
        }
    }

    /// Checks a request, and lets every second password succeed.
    pub fn handle(self, session: &mut Session, request: &ClientRequest, is_filtered: bool) {
        match request {
            _ if self == Login::Unrestricted => {}
            ClientRequest::Quit => {}
            ClientRequest::Authenticate { password, .. } => {
                let is_right = password.as_bytes().len().is_multiple_of(2);
                session.complete_login(is_right.then(|| Arc::clone(&RESTRICTED)));
            }
            _ => assert!(
                session.rights().is_some() && is_within(request, is_filtered),
                "{request:?}"
            ),
        }
    }
}

fn is_within(request: &ClientRequest, is_filtered: bool) -> bool {
    let is_query_within = |query: &Query| match query {
        Query::Scan { .. } | Query::Keys { .. } => is_filtered,
        Query::Range { from, to, .. } => to.as_ref().is_some_and(|to| to <= from),
        Query::Echo { .. } | Query::Acknowledge | Query::Count | Query::AppliedIndex => true,
        Query::Time => true,
        _ => names_only_own_key(&query.to_string()),
    };
    let is_statement_within = |statement: &Statement| match &statement.action {
        Action::Command(command) => names_only_own_key(&command.to_string()),
        Action::Query(query) => is_query_within(query),
        // `src/protocol/tests/rights` checks these against an example of each command.
        Action::Call(_) | Action::Script(_) => true,
    };
    match request {
        ClientRequest::Watch { keys, .. } => keys.iter().all(|key| **key == *KEY.as_bytes()),
        ClientRequest::Server(
            ServerCommand::Feed(_) | ServerCommand::Introspect(Introspection::Log { .. }),
        ) => false,
        _ => request.statements().iter().all(is_statement_within),
    }
}

/// Judges a command by the text that LOG shows for it.
fn names_only_own_key(text: &str) -> bool {
    let mut words = text.split(' ');
    match words.next() {
        Some("DEL" | "MGET" | "RENAME") => words.all(|word| word == KEY),
        _ => words.next() == Some(KEY),
    }
}
