//! HTTP/1.0 and HTTP/1.1 requests and responses. No request has a body that the server needs.

use std::fmt::Display;
use std::io::{self, ErrorKind, Read};

use crate::limits::{HTTP_FIELDS_MAX, HTTP_HEAD_BYTES_MAX};

const READ_BYTES: usize = 4096;

/// The head of a request.
pub struct Request {
    pub method: String,
    /// The target, without its host and its query.
    pub path: String,
    fields: Vec<(String, Vec<u8>)>,
}

/// A complete response.
pub struct Response {
    status: u16,
    content_type: &'static str,
    field: Option<(&'static str, &'static str)>,
    body: String,
}

impl Request {
    /// Reads a request's head. The inner error is the response to an invalid one.
    pub fn read(input: &mut dyn Read) -> io::Result<Result<Request, Response>> {
        let (mut head, mut buffer) = (Vec::new(), [0; READ_BYTES]);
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
            Ok(httparse::Status::Complete(_)) => Ok(Some(Request {
                method: request.method.unwrap_or_default().to_owned(),
                path: path_of(request.path.unwrap_or_default()).to_owned(),
                fields: request
                    .headers
                    .iter()
                    .map(|it| (it.name.into(), it.value.into()))
                    .collect(),
            })),
            Err(httparse::Error::TooManyHeaders) => {
                let text = format!("the request has more than {HTTP_FIELDS_MAX} header fields");
                Err(Response::text(431, text))
            }
            Err(error) => Err(Response::text(400, format!("not an HTTP/1 request: {error}"))),
        }
    }

    /// The value of the first header field with this name, if it is text.
    pub fn field(&self, name: &str) -> Option<&str> {
        let (_, value) = self.fields.iter().find(|(it, _)| it.eq_ignore_ascii_case(name))?;
        str::from_utf8(value).ok()
    }
}

/// A proxy sends `http://host/path` in place of `/path`.
fn path_of(target: &str) -> &str {
    let target = target.split_once('?').map_or(target, |(path, _query)| path);
    match target.strip_prefix("http://").or_else(|| target.strip_prefix("https://")) {
        Some(rest) => rest.find('/').map_or("/", |start| &rest[start..]),
        None => target,
    }
}

impl Response {
    /// A successful response.
    pub fn ok(content_type: &'static str, body: String) -> Response {
        Response { status: 200, content_type, field: None, body }
    }

    /// A response of one line.
    pub fn text(status: u16, line: impl Display) -> Response {
        Response { status, ..Response::ok("text/plain; charset=utf-8", format!("{line}\n")) }
    }

    /// Sets the header field that goes with the status.
    pub fn with_field(self, name: &'static str, value: &'static str) -> Response {
        Response { field: Some((name, value)), ..self }
    }

    /// The response to HEAD has no body, but says how long it would be.
    pub fn encode(&self, has_body: bool) -> Vec<u8> {
        let Response { status, content_type, field, body } = self;
        let field = field.map_or(String::new(), |(name, value)| format!("{name}: {value}\r\n"));
        let head = format!(
            "HTTP/1.1 {status} {}\r\nContent-Type: {content_type}\r\nContent-Length: {}\r\n\
             Cache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\nConnection: close\r\n\
             {field}\r\n",
            reason(*status),
            body.len(),
        );
        [head.as_str(), if has_body { body } else { "" }].concat().into_bytes()
    }
}

fn reason(status: u16) -> &'static str {
    match status {
        200 => "OK",
        400 => "Bad Request",
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "Not Found",
        405 => "Method Not Allowed",
        408 => "Request Timeout",
        431 => "Request Header Fields Too Large",
        503 => "Service Unavailable",
        _ => "Internal Server Error",
    }
}
