//! The response to each path.

use std::io::Read;
use std::sync::{Arc, OnceLock};

use serde::Serialize;

use super::api::{Call, Dashboard};
use super::{Policy, Request, Response, access};
use crate::node::commands::status_lines;
use crate::node::context::Node;
use crate::node::ext::reports::metrics;
use crate::node::ext::reports::metrics::Format;
use crate::node::lifecycle::progress::Progress;
use crate::node::services::readiness::Unready;
use crate::protocol::introspect::ServerStatus;

/// Answers requests from the moment the port is bound.
pub struct Routes {
    policy: Policy,
    dashboard: Dashboard,
    progress: Progress,
    /// Set when the server begins to serve.
    node: OnceLock<Arc<Node>>,
}

/// A path that only some clients may read.
type Page = fn(&Arc<Node>, &Request) -> Response;

impl Routes {
    pub fn new(policy: Policy, dashboard: Dashboard, progress: Progress) -> Routes {
        Routes { policy, dashboard, progress, node: OnceLock::new() }
    }

    /// The server has started.
    pub fn open(&self, node: &Arc<Node>) {
        self.node.get_or_init(|| Arc::clone(node));
    }

    /// `input` continues with the body of the request.
    pub fn respond(&self, call: Call<'_>, input: &mut dyn Read) -> Response {
        // A health check of HAProxy is `OPTIONS /`, unless it is configured otherwise.
        let result = match (call.request.method.as_str(), call.request.path.as_str()) {
            ("GET" | "HEAD" | "OPTIONS", "/livez") => {
                // A server that is starting is live: recovery may take long, and a restart would
                // repeat it.
                probe(self.node.get().map_or(Ok(()), |node| node.readiness.check_live()))
            }
            ("GET" | "HEAD" | "OPTIONS", "/readyz") | ("OPTIONS", "/" | "*") => {
                self.node().and_then(|node| probe(node.readiness.check_ready()))
            }
            ("GET" | "HEAD", "/status") => self.page(status, call),
            ("GET" | "HEAD", "/metrics") => self.page(scrape, call),
            (_, "/livez" | "/readyz") => Err(Response::not_allowed("GET, HEAD, OPTIONS")),
            (_, "/status" | "/metrics") => Err(Response::not_allowed("GET, HEAD")),
            (_, path) if Dashboard::has_path(path) => {
                Ok(self.dashboard.respond(self.node(), call, input))
            }
            _ => Err(Response::text(404, "the paths are /, /livez, /readyz, /status and /metrics")),
        };
        result.unwrap_or_else(|refusal| refusal)
    }

    fn page(&self, page: Page, call: Call<'_>) -> Result<Response, Response> {
        let Call { request, caller, connection } = call;
        self.policy.check(caller)?;
        let node = self.node()?;
        // Each scrape would keep its connection, until none is left for the dashboard's RESUME.
        if node.faults.is_paused_until_resumed() {
            return Err(Response::text(503, "paused by FAULT PAUSE"));
        }
        let respond = || access::check_user(node, request, caller).map(|()| page(node, request));
        connection.wait_for_server(respond)?
    }

    fn node(&self) -> Result<&Arc<Node>, Response> {
        self.node.get().ok_or_else(|| match self.progress.stage() {
            Progress::CRASHED => Response::text(503, Progress::CRASHED),
            stage => Response::text(503, format!("starting: {stage}")),
        })
    }
}

/// The object that `raft-server status --json` prints, from the same lines.
fn status(node: &Arc<Node>, _: &Request) -> Response {
    #[derive(Serialize)]
    struct Status<'a> {
        address: &'a str,
        #[serde(flatten)]
        status: ServerStatus,
    }
    let address = &node.config.member().client;
    match ServerStatus::parse_lines(&status_lines(node)) {
        Ok(status) => {
            let json = serde_json::to_string_pretty(&Status { address, status });
            Response::ok("application/json", json.expect("a report serializes to JSON") + "\n")
        }
        Err(error) => Response::text(500, error),
    }
}

fn probe(verdict: Result<(), Unready>) -> Result<Response, Response> {
    verdict.map(|()| Response::text(200, "ok")).map_err(|why| Response::text(503, why))
}

fn scrape(node: &Arc<Node>, request: &Request) -> Response {
    let format = Format::accepted(request.field("Accept").unwrap_or_default());
    Response::ok(format.content_type(), metrics::encode(node, format))
}
