//! Sends requests below `/api/`, as the dashboard's page does.

use std::io;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use crate::support::{Access, Cluster, HttpResponse, http_exchange};

/// A client of one server's HTTP port.
#[derive(Clone)]
pub struct Api {
    address: String,
    access: Access,
    fields: Vec<(&'static str, String)>,
}

impl Cluster {
    /// A client with the TLS and the login that the server requires. It needs `enable_http`.
    pub fn api(&self, id: usize) -> Api {
        let address = self.http_address(id);
        let fields = vec![("Host", address.clone()), ("X-Raft-Dashboard", "1".to_owned())];
        Api { address, access: self.access(id), fields }.with("Content-Type", "application/json")
    }
}

impl Api {
    pub fn with_access(&self, access: Access) -> Api {
        Api { access, ..self.clone() }
    }

    /// Sets a header field.
    pub fn with(&self, name: &'static str, value: &str) -> Api {
        let mut api = self.without(name);
        api.fields.push((name, value.to_owned()));
        api
    }

    pub fn without(&self, name: &str) -> Api {
        let mut api = self.clone();
        api.fields.retain(|(it, _)| *it != name);
        api
    }

    /// `line` is a method and a path.
    pub fn try_send(&self, line: &str, body: &str) -> io::Result<HttpResponse> {
        let mut request = format!("{line} HTTP/1.1\r\n");
        self.fields.iter().for_each(|(name, value)| request += &format!("{name}: {value}\r\n"));
        if let Some((user, password)) = &self.access.login {
            let login = BASE64_STANDARD.encode(format!("{user}:{password}"));
            request += &format!("Authorization: Basic {login}\r\n");
        }
        request += &format!("Content-Length: {}\r\n\r\n{body}", body.len());
        http_exchange(&self.address, request.as_bytes(), &self.access)
    }

    pub fn send(&self, line: &str, body: &str) -> HttpResponse {
        self.try_send(line, body).expect("a response")
    }

    /// The JSON of a GET that must succeed.
    pub fn get(&self, path: &str) -> Value {
        json_of(&self.send(&format!("GET {path}"), ""))
    }

    /// Posts `{"command": …}`.
    pub fn post(&self, path: &str, command: &str) -> HttpResponse {
        self.send(&format!("POST {path}"), &json!({ "command": command }).to_string())
    }

    /// The last reply to these lines.
    pub fn command(&self, lines: &str) -> Value {
        json_of(&self.post("/api/command", lines))["reply"].take()
    }

    /// The text of that reply, which must not be an array or nil.
    pub fn text(&self, lines: &str) -> String {
        let reply = self.command(lines);
        reply["text"].as_str().unwrap_or_else(|| panic!("{lines}: {reply}")).to_owned()
    }
}

/// The body of a response that must be a success.
pub fn json_of(response: &HttpResponse) -> Value {
    assert_eq!(response.status, 200, "{response:?}");
    serde_json::from_str(&response.body).expect("JSON")
}
