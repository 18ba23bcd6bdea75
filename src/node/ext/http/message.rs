//! HTTP/1.0 and HTTP/1.1 requests and responses.

use std::fmt::Display;
use std::io::{self, ErrorKind, Read};

/// The longest request line and header fields, together. Browsers send a few KiB of cookies.
const HTTP_HEAD_BYTES_MAX: usize = 32 * 1024;

/// Maximum number of header fields in a request.
const HTTP_FIELDS_MAX: usize = 128;

const READ_BYTES: usize = 4096;

/// A browser loads nothing on behalf of a response, and shows none inside another site's page.
const CONTENT_POLICY: &str =
    "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// The head of a request.
pub struct Request {
    pub method: String,
    /// The target, without its host and its query.
    pub path: String,
    /// What follows the `?` in the target, not decoded.
    pub query: String,
    fields: Vec<(String, String)>,
    /// What has arrived together with the head.
    body_start: Vec<u8>,
}

pub struct Response {
    pub status: u16,
    content_type: &'static str,
    fields: Vec<(&'static str, String)>,
    content_policy: Option<String>,
    body: String,
}

impl Request {
    /// Reads a request's head. The inner error is the response to an invalid one.
    pub fn read(input: &mut dyn Read) -> io::Result<Result<Request, Response>> {
        let mut head = Vec::new();
        let mut buffer = [0; READ_BYTES];
        while head.len() < HTTP_HEAD_BYTES_MAX {
            let wanted = READ_BYTES.min(HTTP_HEAD_BYTES_MAX - head.len());
            match input.read(&mut buffer[..wanted]) {
                Ok(0) if head.is_empty() => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(0) => return Ok(Err(Response::text(400, "the request is incomplete"))),
                Ok(bytes) => head.extend_from_slice(&buffer[..bytes]),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::TimedOut && !head.is_empty() => {
                    return Ok(Err(Response::text(408, "the request did not arrive in time")));
                }
                Err(error) => return Err(error),
            }
            if let Some(result) = Request::parse(&head).transpose() {
                return Ok(result);
            }
        }
        let text = format!("the head of the request is longer than {HTTP_HEAD_BYTES_MAX} bytes");
        Ok(Err(Response::text(431, text)))
    }

    /// `None` if more bytes are needed.
    fn parse(head: &[u8]) -> Result<Option<Request>, Response> {
        let mut fields = [httparse::EMPTY_HEADER; HTTP_FIELDS_MAX];
        let mut request = httparse::Request::new(&mut fields);
        match request.parse(head) {
            Ok(httparse::Status::Partial) => Ok(None),
            Ok(httparse::Status::Complete(head_bytes)) => {
                let target = request.path.unwrap_or_default();
                let (target, query) = target.split_once('?').unwrap_or((target, ""));
                let field = |header: &httparse::Header<'_>| {
                    (header.name.to_owned(), String::from_utf8_lossy(header.value).into_owned())
                };
                Ok(Some(Request {
                    method: request.method.unwrap_or_default().to_owned(),
                    path: path_of(target).to_owned(),
                    query: query.to_owned(),
                    fields: request.headers.iter().map(field).collect(),
                    body_start: head[head_bytes..].to_vec(),
                }))
            }
            Err(httparse::Error::TooManyHeaders) => {
                let text = format!("the request has more than {HTTP_FIELDS_MAX} header fields");
                Err(Response::text(431, text))
            }
            Err(error) => Err(Response::text(400, format!("not an HTTP/1 request: {error}"))),
        }
    }

    /// The value of the first header field with this name.
    pub fn field(&self, name: &str) -> Option<&str> {
        let (_, value) = self.fields.iter().find(|(it, _)| it.eq_ignore_ascii_case(name))?;
        Some(value)
    }

    /// Refuses any method but `methods`, which are separated by a comma and a space.
    pub fn require_method(&self, methods: &str) -> Result<(), Response> {
        let is_allowed = methods.split(", ").any(|method| method == self.method);
        if is_allowed { Ok(()) } else { Err(Response::not_allowed(methods)) }
    }

    /// The announced length of the body, which must be JSON of at most `bytes_max`.
    pub fn json_length(&self, bytes_max: usize) -> Result<usize, Response> {
        let media_type = self.field("Content-Type").and_then(|it| it.split(';').next());
        if !media_type.is_some_and(|it| it.trim().eq_ignore_ascii_case("application/json")) {
            return Err(Response::text(415, "the Content-Type must be application/json"));
        }
        let length = self.field("Content-Length").and_then(|it| it.parse().ok());
        match length.filter(|_| self.field("Transfer-Encoding").is_none()) {
            None => Err(Response::text(411, "the request needs a Content-Length")),
            Some(length) if length > bytes_max => {
                Err(Response::text(413, format!("the request is longer than {bytes_max} bytes")))
            }
            Some(length) => Ok(length),
        }
    }

    /// Reads a body of `length` bytes from the `input` that the head came from.
    pub fn read_body(&self, input: &mut dyn Read, length: usize) -> Result<Vec<u8>, Response> {
        let mut body = vec![0; length];
        match self.body_start.as_slice().chain(input).read_exact(&mut body) {
            Ok(()) => Ok(body),
            Err(error) if error.kind() == ErrorKind::TimedOut => {
                Err(Response::text(408, "the request did not arrive in time"))
            }
            Err(_) => Err(Response::text(400, "the request is incomplete")),
        }
    }
}

/// A proxy sends `http://host/path` in place of `/path`.
fn path_of(target: &str) -> &str {
    match target.strip_prefix("http://").or_else(|| target.strip_prefix("https://")) {
        Some(rest) => rest.find('/').map_or("/", |start| &rest[start..]),
        None => target,
    }
}

impl Response {
    pub fn ok(content_type: &'static str, body: String) -> Response {
        Response { status: 200, content_type, fields: Vec::new(), content_policy: None, body }
    }

    pub fn json(value: &serde_json::Value) -> Response {
        Response::ok("application/json", format!("{value}\n"))
    }

    /// A response of one line.
    pub fn text(status: u16, line: impl Display) -> Response {
        Response { status, ..Response::ok("text/plain; charset=utf-8", format!("{line}\n")) }
    }

    /// The refusal of any method but `methods`.
    pub fn not_allowed(methods: &str) -> Response {
        Response::text(405, format!("use one of {methods}")).with_field("Allow", methods)
    }

    /// The line of a response from [`text`](Self::text).
    pub fn line(&self) -> &str {
        self.body.trim_end()
    }

    /// Turns a refusal into `{"error": line}`, for a page that has its own login form. A challenge
    /// would make the browser open a dialog.
    pub fn into_json(mut self) -> Response {
        self.fields.retain(|(name, _)| *name != "WWW-Authenticate");
        let json = Response::json(&serde_json::json!({ "error": self.line() }));
        Response { status: self.status, fields: self.fields, ..json }
    }

    /// Adds a header field. `value` must not contain a line ending.
    pub fn with_field(mut self, name: &'static str, value: impl Into<String>) -> Response {
        self.fields.push((name, value.into()));
        self
    }

    /// Sets the directives that allow a page to load something. Without them it may load nothing.
    pub fn with_content_policy(self, directives: String) -> Response {
        Response { content_policy: Some(directives), ..self }
    }

    /// The response to HEAD has no body, but says how long it would be.
    pub fn encode(&self, has_body: bool) -> Vec<u8> {
        let Response { status, content_type, fields, content_policy, body } = self;
        let field = |(name, value): &(&str, String)| format!("{name}: {value}\r\n");
        let fields: String = fields.iter().map(field).collect();
        let allowed = content_policy.as_ref().map_or(String::new(), |it| format!("; {it}"));
        let head = format!(
            "HTTP/1.1 {status} {}\r\nContent-Type: {content_type}\r\nContent-Length: {}\r\n\
             Cache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\nConnection: close\r\n\
             Referrer-Policy: no-referrer\r\n\
             Content-Security-Policy: {CONTENT_POLICY}{allowed}\r\n{fields}\r\n",
            reason(*status),
            body.len(),
        );
        [head.as_str(), if has_body { body } else { "" }].concat().into_bytes()
    }
}

fn reason(status: u16) -> &'static str {
    match status {
        200 => "OK",
        307 => "Temporary Redirect",
        400 => "Bad Request",
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "Not Found",
        405 => "Method Not Allowed",
        408 => "Request Timeout",
        411 => "Length Required",
        413 => "Content Too Large",
        415 => "Unsupported Media Type",
        431 => "Request Header Fields Too Large",
        503 => "Service Unavailable",
        _ => "Internal Server Error",
    }
}
