//! An HTTP connection's thread: reads one request, writes its response, and closes.
//!
//! The first byte tells TLS from plain text. Both are served, so that the same probe works whether
//! or not a cluster uses TLS. The routes decide what needs encryption.

use std::io::{self, Read, Write};

use rustls::{ServerConnection, Stream};

use super::api::Call;
use super::{Caller, Registration, Request, Response, Routes, Socket};
use crate::transport::socket::is_local;
use crate::transport::tls::{self, TlsCredentials};

/// The body of the thread. `tls` is present if the client port uses TLS.
pub fn run(connection: &Registration, routes: &Routes, tls: Option<&TlsCredentials>) {
    // Health checks often close early, so no failure deserves a warning.
    if let Err(error) = serve(connection, routes, tls).and_then(|()| Socket::linger(connection)) {
        log::debug!("HTTP client {} has failed: {error}", connection.address);
    }
}

fn serve(
    connection: &Registration,
    routes: &Routes,
    tls: Option<&TlsCredentials>,
) -> io::Result<()> {
    connection.socket.set_nodelay(true)?;
    let mut input = Socket::new(connection);
    let mut first = [0];
    input.read_exact(&mut first)?;
    let address = connection.address;
    let is_local = is_local(&connection.socket, connection.address);
    let mut caller = Caller { address, is_local, is_encrypted: false, has_certificate: false };
    let respond = |request: Result<Request, Response>, caller, input: &mut dyn Read| match request {
        Ok(request) => {
            let call = Call { request: &request, caller, connection };
            routes.respond(call, input).encode(request.method != "HEAD")
        }
        Err(refusal) => refusal.encode(true),
    };
    let Some(credentials) = tls.filter(|_| tls::is_handshake(first[0])) else {
        let mut input = first.chain(input);
        let response = respond(Request::read(&mut input)?, caller, &mut input);
        return Socket::new(connection).write_all(&response);
    };

    let mut session = ServerConnection::new(credentials.for_http()).map_err(io::Error::other)?;
    session.read_tls(&mut &first[..])?;
    let request = Request::read(&mut Stream::new(&mut session, &mut input))?;
    caller.is_encrypted = true;
    caller.has_certificate = session.peer_certificates().is_some();
    let response = respond(request, caller, &mut Stream::new(&mut session, &mut input));
    let mut output = Socket::new(connection);
    let mut stream = Stream::new(&mut session, &mut output);
    stream.write_all(&response)?;
    stream.conn.send_close_notify();
    stream.flush()
}
