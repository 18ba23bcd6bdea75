//! How a running server answers an inquiry on its peer port.

use super::context::Node;
use crate::transport::handshake::inquiry::{Request, Topic};

/// The answer, or the reason for refusing.
pub fn answer(_node: &Node, request: Request) -> Result<Vec<u8>, String> {
    match request.topic {
        Topic::Bootstrap => Err("this server does not admit empty servers".to_owned()),
    }
}
