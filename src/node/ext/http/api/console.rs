//! `/api/command` and `/api/explain`: commands from the dashboard's console.
//!
//! `/api/command/3` executes in database 3.

use std::io::Read;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::{Value, json};

use super::relay::Relay;
use super::script::Script;
use super::{Call, replies};
use crate::kv::database::Database;
use crate::node::client::ClientSocket;
use crate::node::context::Node;
use crate::node::ext::dashboard::diagram;
use crate::node::ext::http::Response;
use crate::node::ext::http::access::Credentials;
use crate::node::threads::client_acceptor;
use crate::protocol::Introspection;
use crate::protocol::session::Step;
use crate::protocol::types::request::{ClientRequest, ServerCommand};
use crate::server::gateway::ClientId;

/// The longest body of a POST. It holds the longest value, even if JSON escapes half of it.
const CONSOLE_BODY_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Maximum number of requests in progress. One with a long body counts as several.
const CONSOLE_REQUESTS_MAX: usize = 32;

/// This many more may be FAULT commands, since the others may be waiting for a `FAULT RESUME`.
const CONSOLE_REQUESTS_FOR_FAULT: usize = 4;

/// Each further part of a body of this size counts as another request.
const CONSOLE_BYTES_PER_REQUEST: usize = 512 * 1024;

/// Limits the commands that HTTP requests have in progress.
#[derive(Default)]
pub struct Console {
    /// The requests in progress, weighted by their size.
    load: AtomicUsize,
}

/// One request's part of the load, for as long as it exists.
pub struct Share<'a> {
    load: &'a AtomicUsize,
    weight: usize,
}

/// `/api/command`. An error of a command is a reply like any other, and has the status 200.
pub fn execute(
    node: &Arc<Node>,
    call: Call<'_>,
    database: Database,
    text: &str,
) -> Result<Response, Response> {
    Ok(Response::json(&run(node, call, database, Script::parse(text))?))
}

/// `/api/explain`: the reply to EXPLAIN and, unless that is an error, its `diagram`. The word
/// EXPLAIN may be left out.
pub fn explain(
    node: &Arc<Node>,
    call: Call<'_>,
    database: Database,
    text: &str,
) -> Result<Response, Response> {
    let has_name = starts_with_word(text, "EXPLAIN");
    let line = format!("{}{}\n", if has_name { "" } else { "EXPLAIN " }, text.trim());
    let script = match line.lines().count() {
        1 => Script::parse(&line),
        _ => Err("EXPLAIN takes one command, on one line".to_owned()),
    };
    let mut result = run(node, call, database, script)?;
    if result["reply"]["type"] != "error" {
        // The connection has checked the user's rights. This session only finds the route.
        let mut session =
            client_acceptor::new_session(node, ClientId(0), call.caller.address, true);
        session.push(line.as_bytes());
        if let Some(Step::Execute(ClientRequest::Server(ServerCommand::Introspect(query)))) =
            session.next_request(|_| ()).map(|incoming| incoming.step)
            && let Introspection::Explain { command, route } = query
        {
            let diagram = call.connection.wait_for_server(|| diagram(node, command, route))?;
            result["diagram"] = json!(diagram);
        }
    }
    Ok(Response::json(&result))
}

impl Console {
    pub fn read_command(
        &self,
        call: Call<'_>,
        input: &mut dyn Read,
    ) -> Result<(String, Share<'_>), Response> {
        #[derive(Deserialize)]
        struct Body {
            command: String,
        }
        let length = call.request.json_length(CONSOLE_BODY_BYTES_MAX)?;
        let share = Share { load: &self.load, weight: 1 + length / CONSOLE_BYTES_PER_REQUEST };
        let load = self.load.fetch_add(share.weight, Relaxed) + share.weight;
        let busy = "too many commands are in progress; nothing was executed, try again";
        if load > CONSOLE_REQUESTS_MAX + CONSOLE_REQUESTS_FOR_FAULT {
            return Err(Response::text(503, busy));
        }
        let Body { command } = serde_json::from_slice(&call.request.read_body(input, length)?)
            .map_err(|_| Response::text(400, r#"the body must be like {"command": "GET key"}"#))?;
        let is_fault = starts_with_word(&command, "FAULT") && command.trim().lines().count() == 1;
        if load > CONSOLE_REQUESTS_MAX && !is_fault {
            return Err(Response::text(503, busy));
        }
        Ok((command, share))
    }
}

/// Executes `script` on a new client connection, as the request's user. The result has a
/// `database` if the script has selected one.
fn run(
    node: &Arc<Node>,
    call: Call<'_>,
    database: Database,
    script: Result<Script, String>,
) -> Result<Value, Response> {
    let refuse = |reply| Ok(result(vec![reply], Duration::ZERO));
    let script = match script {
        Ok(script) => script,
        Err(why) => return refuse(replies::error(&format!("ERR {why}"))),
    };
    call.connection.wait_with_descriptor(|| {
        let (socket, own_end) = ClientSocket::relayed(call.is_local())
            .map_err(|error| Response::text(503, format!("cannot open a socket: {error}")))?;
        client_acceptor::admit(node, socket, call.caller.address, Default::default());
        let mut relay = Relay::new(own_end);
        let login = Credentials::of(call.request).map_or(Ok(()), |it| relay.log_in(&it));
        if let Err(refusal) = login.and_then(|()| relay.select(database)) {
            return refuse(refusal);
        }
        let start = Instant::now();
        let replies = relay.execute(&script.text, script.commands.len());
        let selected = script.selected(&replies);
        let mut result = result(replies, start.elapsed());
        if let Some(database) = selected {
            result["database"] = json!(database);
        }
        Ok(result)
    })?
}

fn starts_with_word(text: &str, word: &str) -> bool {
    text.split_whitespace().next().is_some_and(|first| first.eq_ignore_ascii_case(word))
}

/// `reply` is the last reply. If there are several, `replies` has them all.
fn result(replies: Vec<Value>, elapsed: Duration) -> Value {
    let mut result = json!({ "reply": replies.last(), "elapsed_us": elapsed.as_micros() as u64 });
    if replies.len() > 1 {
        result["replies"] = Value::Array(replies);
    }
    result
}

impl Drop for Share<'_> {
    fn drop(&mut self) {
        self.load.fetch_sub(self.weight, Relaxed);
    }
}
