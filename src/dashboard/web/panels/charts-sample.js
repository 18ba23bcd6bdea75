// What a server measures each second: see `node/dashboard/samples.rs`.

/**
 * A latency is null for a second without such an operation.
 * @typedef {object} Sample
 * @property {number} time_ms The end of the second, as a Unix time by the server's clock.
 * @property {number} reads_per_s Of this server's own clients.
 * @property {number} writes_per_s
 * @property {number | null} request_p50_us
 * @property {number | null} request_p99_us
 * @property {number | null} commit_p50_us Only a leader measures it.
 * @property {number | null} commit_p99_us
 * @property {number | null} fsync_p50_us
 * @property {number | null} fsync_p99_us
 * @property {number | null} replication_lag The entries a leader's slowest follower surely lacks.
 * @property {number | null} apply_lag Entries that are committed but not applied.
 * @property {number | null} store_bytes
 * @property {number | null} store_limit_bytes
 * @property {number | null} process_bytes
 * @property {number} disk_bytes
 * @property {number | null} disk_limit_bytes
 */

export {};
