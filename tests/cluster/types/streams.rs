//! Streams, with real processes.

use super::keys::check;
use crate::support::{Cluster, Connection, LEADER_TIMEOUT, wait_for};

#[test]
fn streams_work_in_every_protocol_with_few_rights_and_in_a_full_store() {
    let cluster = Cluster::start(1);
    let connection = &mut Connection::open(&cluster.address(1));
    let is_known = || (connection.call("PFCOUNT s") == ":0").then_some(());
    wait_for("cluster version 7", LEADER_TIMEOUT, is_known);
    check(
        connection,
        "XGROUP CREATE s g $ MKSTREAM
         XGROUP CREATE s g $ => -BUSYGROUP
         XPENDING s h => -NOGROUP
         XADD s 1 a b
         XADD s 2 c d
         XREAD STREAMS s 1 => *1 *2 +s *1 *2 +2-0 *2 +c +d
         ONCE me 1 XREADGROUP GROUP g ana COUNT 1 STREAMS s > => *1 *2 +s *1 *2 +1-0 *2 +a +b
         ONCE me 1 XREADGROUP GROUP g ana COUNT 1 STREAMS s > => *1 *2 +s *1 *2 +1-0 *2 +a +b
         EVAL \"return redis.call('xread', 'streams', 's', 1)[1][1]\" 0 => +s
         SCAN 0 TYPE stream => *2 +0 *1 +s
         COMMAND GETKEYS XREADGROUP GROUP STREAMS c STREAMS s t > > => *2 +s +t
         XREAD BLOCK 0 STREAMS s + => *1 *2 +s *1 *2 +2-0 *2 +c +d
         XGROUP CREATE s late $
         XREADGROUP GROUP late bob BLOCK 1 STREAMS s > => _
         XGROUP CREATECONSUMER s late bob => :0
         XLASTIDS s => -ERR unknown command
         MULTI
         XGROUP DESTROY s => -ERR wrong number of arguments for 'xgroup|destroy' command
         EXEC => -EXECABORT",
    );
    // Idle times grow although no entry is appended.
    let is_idle = || (connection.request("XPENDING s g IDLE 20 - + 1")[0] == "*1").then_some(());
    wait_for("the entry is idle", LEADER_TIMEOUT, is_idle);
    check(
        connection,
        "CONFIG SET maxmemory 1
         XADD s 3 a b => -OOM
         XGROUP CREATE s h 0 => -OOM
         XREADGROUP GROUP g ana STREAMS s > => *1 *2 +s *1 *2 +2-0 *2 +c +d
         XACK s g 1 2 => :2
         XTRIM s MAXLEN 1 => :1
         XGROUP DESTROY s g => :1
         CONFIG SET maxmemory 0
         ACL SETUSER ann on >secret ~s +xinfo|stream +xgroup -xgroup|destroy
         AUTH ann secret
         XINFO STREAM s
         XINFO STREAM t => -NOPERM
         XINFO GROUPS s => -NOPERM
         XGROUP CREATE s g 0 => +OK
         XGROUP DESTROY s g => -NOPERM",
    );
}
