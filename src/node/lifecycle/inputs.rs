//! The files that a server reads besides its configuration and its data: the certificates and the
//! first password. `serve` and `serve --check-config` both load them here.

use std::sync::Arc;

use crate::config::naming::place;
use crate::config::{self, ConfigError, Password, ServerConfig};
use crate::kv::users::Users;
use crate::node::error::ServeError;
use crate::node::ext::membership::bootstrap::WhenEmpty;
use crate::node::ext::tls;
use crate::node::peers::peer_tls;
use crate::node::services::auth::peer_secret;
use crate::storage::directory::{DirectoryError, read_identity};
use crate::transport::secure::PeerSecurity;
use crate::transport::tls::TlsCredentials;

/// What a server has read before it touches its data directory.
pub struct Inputs {
    /// `None` if neither port uses TLS.
    pub tls: Option<Arc<TlsCredentials>>,
    /// `None` without `[auth] password_file`. An error stops the server only if its data has no
    /// password, which is known after recovery.
    pub password: Option<Result<Password, ConfigError>>,
    pub peers: PeerSecurity,
    /// What is usable, but probably a mistake.
    pub warnings: Vec<String>,
}

impl Inputs {
    /// Reads each file once, because it may be a pipe.
    pub fn load(config: &ServerConfig, when_empty: WhenEmpty) -> Result<Inputs, ServeError> {
        let tls = tls::credentials(config)
            .map_err(|error| ServeError::other("loading the certificates", error))?;
        let password = match config.auth.password_file.as_deref().map(config::read_password) {
            // An empty server would otherwise become a member first, and fail
            // then.
            Some(Err(error)) if when_empty != WhenEmpty::Refuse && is_empty(config) => {
                return Err(unusable_password(error));
            }
            password => password.or(config.first_password.clone().map(Ok)),
        };
        let oddity = password.iter().flatten().filter_map(Password::oddity);
        let warnings = oddity.map(|oddity| {
            format!("the password in [auth] password_file {oddity}, which clients must send too")
        });
        let tls = tls.map(Arc::new);
        let warnings = warnings.collect();
        let keys = peer_secret::initial_keys(place(config.id), password.iter().flatten().next());
        let peers = PeerSecurity { tls: peer_tls(config, tls.as_ref()), keys: Arc::new(keys) };
        Ok(Inputs { tls, password, peers, warnings })
    }
}

pub fn is_empty(config: &ServerConfig) -> bool {
    matches!(read_identity(&config.data), Err(DirectoryError::NotInitialized { .. }))
}

/// Whether clients will need a password, given the users of the recovered log.
pub fn has_password(users: &Users, has_file: bool) -> bool {
    users.requires_authentication() || has_file && !users.was_ever_protected()
}

pub fn unusable_password(error: ConfigError) -> ServeError {
    ServeError::other("[auth] password_file", error)
}
