//! How the ids that servers use relate to the ids in `cluster.toml`.
//!
//! A server that has lost its disk has forgotten its votes, so it must never return under its old
//! id. A restored cluster has another history than the old one, so it must not share its id. Both
//! get a new id from which the old one can be computed. `cluster.toml` and the certificates
//! therefore stay valid, without any lookup.
//!
//! | In `cluster.toml` | In use |
//! |---|---|
//! | `[[server]] id = 2`, a *place* | server 2; its replacements are 1002, 2002, and so on |
//! | `[cluster] id = "blue"` | cluster `blue`; after a restore, for example `blue~5f3a9c01` |

/// The highest place. Places start at 1.
pub const PLACE_MAX: u32 = 255;

/// The difference between a server's id and that of its replacement.
const GENERATION_STEP: u32 = 1000;

/// Precedes the suffix of a restored cluster's id. An id in `cluster.toml` cannot contain it.
pub const RESTORE_SEPARATOR: char = '~';

/// The `[[server]]` block, and the certificate, that belong to the server with this id.
pub const fn place(server: u32) -> u32 {
    server % GENERATION_STEP
}

/// How many servers have had this server's place before it.
pub const fn generation(server: u32) -> u32 {
    server / GENERATION_STEP
}

/// The id of the server that replaces this one; `None` if the place has run out of ids.
pub const fn successor(server: u32) -> Option<u32> {
    server.checked_add(GENERATION_STEP)
}

/// Whether a server can have this id.
pub const fn is_server_id(server: u32) -> bool {
    matches!(place(server), 1..=PLACE_MAX)
}

/// The host in `host:port`. An IPv6 address keeps its brackets.
pub(crate) fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _port)| host)
}

/// Several servers, places or changes to them, for a message.
pub(crate) fn list(ids: impl IntoIterator<Item: ToString>, separator: &str) -> String {
    Vec::from_iter(ids.into_iter().map(|id| id.to_string())).join(separator)
}

/// The `[cluster] id` in the file and the certificates of the cluster with this id.
pub fn configured_cluster(cluster: &str) -> &str {
    cluster.split_once(RESTORE_SEPARATOR).map_or(cluster, |(configured, _)| configured)
}

/// Whether `restore --replace` has created the cluster with this id.
pub(crate) fn replaces_cluster(cluster: &str) -> bool {
    configured_cluster(cluster) != cluster
}

/// The port of `host:port`.
pub(crate) fn port(address: &str) -> Option<u16> {
    address.rsplit_once(':')?.1.parse().ok()
}

/// Whether `text` is not empty, and has only ASCII letters, digits and the given `punctuation`.
pub(crate) fn is_name(text: &str, punctuation: &str) -> bool {
    !text.is_empty()
        && text.chars().all(|it| it.is_ascii_alphanumeric() || punctuation.contains(it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_replacement_keeps_its_place_and_has_a_higher_generation() {
        for first in [1, 2, PLACE_MAX] {
            let ids = std::iter::successors(Some(first), |id| successor(*id));
            for (count, id) in (0..).zip(ids) {
                assert!(is_server_id(id));
                assert_eq!((place(id), generation(id)), (first, count));
            }
        }
        assert!(![0, 256, 999, 1000, 1256].into_iter().any(is_server_id));
    }

    #[test]
    fn a_restored_cluster_is_configured_by_the_id_without_its_suffix() {
        assert_eq!(["blue", "blue~5f3a9c01"].map(configured_cluster), ["blue", "blue"]);
    }
}
