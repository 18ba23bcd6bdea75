//! The rights to databases.

use super::Secured;
use crate::kv::commands::Keys;
use crate::protocol::commands::CommandId;

const DENIED: &str = "-NOPERM No permissions to access database";

#[test]
fn a_user_reaches_only_its_databases() {
    Secured::with("+@all ~* &* db=0,2").expect(&[
        ("SET a 1", "+OK"),
        ("SELECT 1", DENIED),
        ("MOVE a 1", DENIED),
        ("COPY a 2 DB 1", DENIED),
        ("ONCE client 1 MOVE a 1", DENIED),
        ("SWAPDB 0 1", DENIED),
        ("SWAPDB 1 2", DENIED),
        ("FLUSHALL", DENIED),
        ("ACL LOG 1", "*1 *20 +count :1 +reason +database +context +toplevel +object +flushall "),
        ("ACL DRYRUN ann SELECT 1", "+User ann has no permissions to access database 1"),
        ("COPY a 1 DB 2", ":1"),
        ("SWAPDB 0 2", "+OK"),
        ("MULTI", "+OK"),
        ("SELECT 1", DENIED),
        ("EXEC", "-EXECABORT"),
    ]);
}

#[test]
fn every_command_on_keys_needs_the_selected_database() {
    let mut secured = Secured::with("+@all ~* &* db=1");
    let is_on_keys = |id: &CommandId| {
        !matches!(id.keys(), Keys::Keyless | Keys::Channel | Keys::Inner)
            && id.spec().subcommands.is_empty()
    };
    let commands = Vec::from_iter(CommandId::all().filter(is_on_keys));
    assert!(commands.len() > 150, "only {} commands were found", commands.len());
    for spec in commands.into_iter().map(CommandId::spec) {
        let count = (0..20).find(|count| spec.arity.allows(*count)).expect("an arity");
        let line = format!("{}{}", spec.name, " 0".repeat(count));
        secured.expect(&[(&line, DENIED)]);
    }
    secured.expect(&[("DBSIZE", DENIED), ("PING", "+PONG")]);
}

#[test]
fn the_last_rule_about_databases_decides() {
    let mut admin = Secured::admin();
    for (rules, shown) in [
        ("db=3 DB=2,1,16", "db=1,2 "),
        ("resetdbs", "resetdbs "),
        ("db=1 alldbs", ""),
        ("db=1 reset", ""),
    ] {
        admin.set_user("ann", rules);
        admin.expect(&[("ACL LIST", &format!("*2 +user ann off resetchannels {shown}-@all"))]);
    }
    admin.expect(&[
        ("ACL SETUSER ann db=1,", "-ERR Error in ACL SETUSER modifier 'db=1,': Syntax error"),
        ("ACL SETUSER ann db=-1", "-ERR Error in ACL SETUSER modifier 'db=-1': The provided data"),
    ]);
}

#[test]
fn a_transaction_is_refused_if_one_of_its_databases_has_been_taken_away() {
    for lines in [["WATCH a", "MULTI", "PING"], ["MULTI", "SELECT 1", "GET a"]] {
        let mut secured = Secured::with("+@all ~* db=0,1");
        lines.iter().for_each(|line| secured.expect(&[(line, "+")]));
        secured.set_user("ann", "db=2");
        secured.expect(&[("EXEC", "-NOPERM ACLs rules changed")]);
    }
}
