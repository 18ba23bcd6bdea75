//! The dashboard's paths: the page, its files, and the JSON below `/api/`.
//!
//! The page and its files hold no data, and are open to all. A request below `/api/` passes these
//! checks, in this order:
//!
//! 1. Its `Host` and its `Origin` show that no other site has made a browser send it.
//! 2. Its connection has the TLS and the certificate that the client port demands.
//! 3. Its user's password is right.
//! 4. For commands, keys and the contents of entries: its caller could connect to the client port.
//!
//! A command then travels through an ordinary client connection, which checks the user's rights.
//!
//! | file | contents |
//! |---|---|
//! | `sites.rs` | the hosts and origins that belong to the cluster |
//! | `logins.rs` | the user of a request |
//! | `console.rs` | `/api/command` and `/api/explain` |
//! | `script.rs` | the commands of one request |
//! | `relay.rs` | the client connection that executes them |
//! | `replies.rs` | their replies, as JSON |

mod console;
mod logins;
mod relay;
mod replies;
mod script;
mod sites;

use std::io::Read;
use std::net::IpAddr;
use std::sync::Arc;

use serde_json::json;

use self::console::Console;
use self::logins::Logins;
use self::sites::Sites;
use crate::config::ServerConfig;
use crate::dashboard::assets;
use crate::kv::database::Database;
use crate::node::context::Node;
use crate::node::ext::dashboard::cluster_json;
use crate::node::ext::http::access::check_may_monitor;
use crate::node::ext::http::{Caller, Policy, Registration, Request, Response};
use crate::protocol::acl::Rights;

/// A browser lets a page send this field to another origin only after a preflight request.
const MARKER_FIELD: &str = "X-Raft-Dashboard";

pub struct Dashboard {
    config: ServerConfig,
    policy: Policy,
    /// The address that the client port is bound to.
    client_ip: IpAddr,
    logins: Logins,
    console: Console,
}

/// A request, and where it comes from.
#[derive(Clone, Copy)]
pub struct Call<'a> {
    pub request: &'a Request,
    pub caller: Caller,
    pub connection: &'a Registration,
}

impl Dashboard {
    pub fn new(config: &ServerConfig, client_ip: IpAddr) -> Dashboard {
        let policy = Policy::of(config);
        let console = Console::default();
        Dashboard { config: config.clone(), policy, client_ip, logins: Logins::default(), console }
    }

    pub fn has_path(path: &str) -> bool {
        path == "/" || path.starts_with("/assets/") || path.starts_with("/api/")
    }

    /// `node` is a refusal while the server is starting. `input` has the request's body.
    pub fn respond(
        &self,
        node: Result<&Arc<Node>, Response>,
        call: Call<'_>,
        input: &mut dyn Read,
    ) -> Response {
        let Call { request, caller, .. } = call;
        let sites = || Sites::of(&self.config, node.as_ref().ok().map(|node| &**node.peers));
        let result = if !self.config.dashboard.enabled {
            Err(Response::text(404, "the dashboard is off: see [dashboard] enabled"))
        } else if request.path == "/" {
            self.page(&sites(), call)
        } else if let Some(path) = request.path.strip_prefix("/assets/") {
            file(request, path)
        } else {
            sites().check(request, caller).map(|origin| {
                let response = self.api(node, call, input).unwrap_or_else(Response::into_json);
                allow_origin(response, origin)
            })
        };
        let is_api = request.path.starts_with("/api/");
        result.unwrap_or_else(|refusal| if is_api { refusal.into_json() } else { refusal })
    }

    fn page(&self, sites: &Sites, call: Call<'_>) -> Result<Response, Response> {
        let page = file(call.request, "index.html")?;
        let host = sites.check_host(call.request).ok();
        if let Some(host) = host.filter(|_| self.policy.lacks_tls(call.caller)) {
            let redirect = Response::text(307, "the dashboard needs TLS: use https://");
            return Ok(redirect.with_field("Location", format!("https://{host}/")));
        }
        let may_connect = host.is_some() && self.policy.check(call.caller).is_ok();
        let servers = if may_connect { sites.policy_sources() } else { String::new() };
        Ok(page.with_content_policy(format!(
            "script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'{servers}"
        )))
    }

    fn api(
        &self,
        node: Result<&Arc<Node>, Response>,
        call: Call<'_>,
        input: &mut dyn Read,
    ) -> Result<Response, Response> {
        let request = call.request;
        if request.method == "OPTIONS" {
            return Ok(preflight());
        }
        if request.field(MARKER_FIELD) != Some("1") {
            return Err(Response::text(403, format!("this path needs `{MARKER_FIELD}: 1`")));
        }
        if request.path == "/api/session" {
            return request.require_method("GET, HEAD").map(|()| self.session(node, call));
        }
        self.policy.check(call.caller)?;
        let numbered = request.path.rsplit_once('/');
        let numbered =
            numbered.and_then(|(path, it)| Some((path, Database::new(it.parse().ok()?)?)));
        match numbered.unwrap_or((&request.path, Database::FIRST)) {
            ("/api/cluster", Database::FIRST) => {
                request.require_method("GET, HEAD")?;
                self.cluster(node?, call)
            }
            (path @ ("/api/command" | "/api/explain"), database) => {
                request.require_method("POST")?;
                let node = node?;
                self.check_may_connect(node, call)?;
                let (text, _share) = self.console.read_command(call, input)?;
                match path {
                    "/api/command" => console::execute(node, call, database, &text),
                    _ => console::explain(node, call, database, &text),
                }
            }
            _ => Err(Response::text(404, "there is no such path")),
        }
    }

    /// Tells the page whether to ask for a login. A refusal is a 200 too, because a browser reports
    /// any other status as an error of the page.
    fn session(&self, node: Result<&Arc<Node>, Response>, call: Call<'_>) -> Response {
        let running = node.as_ref().ok().copied();
        let rights = self.policy.check(call.caller).and(node).and_then(|node| {
            call.connection.wait_for_server(|| self.monitor_rights(node, call))?
        });
        let user = rights.as_ref().ok().map(|it| String::from_utf8_lossy(it.name()).into_owned());
        let refusal = rights.err();
        let needs_login = refusal.as_ref().is_some_and(|it| matches!(it.status, 401 | 403));
        let has_tried = call.request.field("Authorization").is_some();
        let refusal = refusal.filter(|refusal| has_tried || refusal.status != 401);
        let config = running.map_or(&self.config, |node| &node.config);
        let members = sites::members(config, running.map(|node| &**node.peers));
        let servers = members.iter().filter(|_| self.policy.check(call.caller).is_ok());
        Response::json(&json!({
            "cluster": config.cluster,
            "server": config.id,
            "needs_login": needs_login,
            "user": user,
            "error": refusal.as_ref().map(Response::line),
            "servers": Vec::from_iter(servers.map(|(id, it)| json!({ "id": id, "http": it.http }))),
        }))
    }

    fn cluster(&self, node: &Arc<Node>, call: Call<'_>) -> Result<Response, Response> {
        call.connection.wait_for_server(|| {
            let rights = self.monitor_rights(node, call)?;
            let reader = call.reaches(self.client_ip).then_some(&*rights);
            cluster_json(node, &call.request.query, reader)
                .map(|json| Response::ok("application/json", json))
                .map_err(|why| Response::text(400, why))
        })?
    }

    fn monitor_rights(&self, node: &Node, call: Call<'_>) -> Result<Arc<Rights>, Response> {
        let rights = self.logins.identify(node, call)?;
        check_may_monitor(&rights).map(|()| rights)
    }

    /// Runs before the body is read, so that only a user can make the server hold one.
    fn check_may_connect(&self, node: &Node, call: Call<'_>) -> Result<(), Response> {
        if !call.reaches(self.client_ip) {
            let text = "the client port does not listen on the address that this request has come \
                        to, so commands are refused here too: see client_listen";
            return Err(Response::text(403, text));
        }
        call.connection.wait_for_server(|| self.logins.identify(node, call))?.map(drop)
    }
}

impl Call<'_> {
    /// Whether the caller is on this host. A proxy on this host may be passing on anyone's request.
    fn is_local(&self) -> bool {
        let fields = ["Forwarded", "X-Forwarded-For", "X-Real-IP", "Via"];
        self.caller.is_local && fields.iter().all(|name| self.request.field(name).is_none())
    }

    /// Whether the caller could connect to a port that is bound to `listener`.
    fn reaches(&self, listener: IpAddr) -> bool {
        let called = self.connection.socket.local_addr().ok().map(|address| address.ip());
        self.is_local() || reaches_from_afar(listener, called)
    }
}

/// Whether a caller on another host could connect to `listener`. It is known to reach only the
/// address it has `called`.
fn reaches_from_afar(listener: IpAddr, called: Option<IpAddr>) -> bool {
    let listener = listener.to_canonical();
    listener.is_unspecified()
        || !listener.is_loopback() && called.is_some_and(|it| it.to_canonical() == listener)
}

fn file(request: &Request, path: &str) -> Result<Response, Response> {
    request.require_method("GET, HEAD")?;
    let (media_type, text) =
        assets::get(path).ok_or_else(|| Response::text(404, "there is no such file"))?;
    Ok(Response::ok(media_type, text.to_owned()))
}

fn preflight() -> Response {
    let fields = format!("Authorization, Content-Type, {MARKER_FIELD}");
    Response::text(200, "ok")
        .with_field("Access-Control-Allow-Methods", "GET, POST")
        .with_field("Access-Control-Allow-Headers", fields)
        .with_field("Access-Control-Max-Age", "600")
}

/// Lets a page from `origin` read the response. Client certificates count as credentials.
fn allow_origin(response: Response, origin: Option<&str>) -> Response {
    let Some(origin) = origin else { return response };
    response
        .with_field("Access-Control-Allow-Origin", origin)
        .with_field("Access-Control-Allow-Credentials", "true")
        .with_field("Vary", "Origin")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_host_reaches_the_client_port_only_at_the_address_that_it_has_called() {
        let reaches = |listener: &str, called: &str| {
            reaches_from_afar(listener.parse().expect("an address"), called.parse().ok())
        };
        assert!(reaches("0.0.0.0", "192.0.2.1") && reaches("::", "127.0.0.1"));
        assert!(reaches("192.0.2.1", "::ffff:192.0.2.1"));
        assert!(!reaches("198.51.100.1", "192.0.2.1"));
        assert!(!reaches("::1", "192.0.2.1") && !reaches("127.0.0.1", "127.0.0.1"));
    }
}
