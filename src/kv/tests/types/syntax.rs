//! Commands as a script gives them: parsed from words, and checked against a user's rules.

use super::unescape;
use crate::kv::cluster::ClusterVersion;
use crate::kv::commands::ParseLimits;
use crate::kv::database::Database;
use crate::kv::rights::{Denied, Permissions};
use crate::kv::scripting::parse::{ParseError, ScriptCommand, parse};
use crate::kv::users::{Commands, KeyPattern, Rule, User};
use crate::protocol::commands::CommandId;

const LIMITS: ParseLimits =
    ParseLimits { key_bytes: 8, value_bytes: 32, cluster_version: ClusterVersion::LATEST };

pub(super) fn parsed(line: &str) -> Result<ScriptCommand, ParseError> {
    parse(&line.split_whitespace().map(unescape).collect::<Vec<_>>(), LIMITS)
}

#[test]
fn only_a_data_command_of_the_version_has_a_name() {
    for (line, writes) in [("gEt k", false), ("getex k", true), ("object freq k", false)] {
        assert_eq!(parsed(line).map(|it| it.spec.writes), Ok(writes), "{line}");
    }
    for (line, error) in [
        ("", ParseError::Unknown),
        ("gett k", ParseError::Unknown),
        ("multi", ParseError::NotInScripts),
        ("CONFIG SET notify-keyspace-events KEA", ParseError::NotInScripts),
        ("MEMORY STATS", ParseError::NotInScripts),
        ("hget h", ParseError::Arity),
    ] {
        assert_eq!(parsed(line).err(), Some(error), "{line}");
    }
    let words = ["BLPOP", "k", "0"].map(unescape);
    let limits = ParseLimits { cluster_version: ClusterVersion::V1, ..LIMITS };
    assert_eq!(parse(&words, limits).err(), Some(ParseError::Unknown));
}

#[test]
fn a_script_is_not_told_that_a_command_of_version_6_is_unknown() {
    let commands = CommandId::all().filter(|id| id.subcommand_name().is_none());
    let is_refused =
        |id: &CommandId| parsed(id.spec().name).err() == Some(ParseError::NotInScripts);
    // The host runs PING, ECHO and SELECT. These are all the others about a connection or a server.
    assert_eq!(commands.filter(is_refused).count(), 50);
}

#[test]
fn invalid_arguments_have_the_text_of_redis() {
    for (line, text) in [
        ("SET k v NX XX", "ERR syntax error"),
        ("SETEX k 0 v", "ERR invalid expire time in 'setex' command"),
        ("GET k STALE", "ERR wrong number of arguments for 'get' command"),
        ("OBJECT SIZE k", "ERR unknown subcommand 'SIZE'"),
        ("LLEN 123456789", "TOOBIG bytes of the key: 9, the limit is 8 (limits.key_bytes)"),
    ] {
        assert!(
            matches!(parsed(line), Err(ParseError::Invalid(it)) if it.resp_message() == text),
            "{line}"
        );
    }
}

#[test]
fn a_command_is_checked_against_the_commands_keys_and_channels_of_its_user() {
    let named = |name: &str| Commands::Named(name.to_owned());
    let user = User::with_rules([
        Rule::AllCommands,
        Rule::Deny(Commands::Category("hash".to_owned())),
        Rule::Allow(named("hget")),
        Rule::Deny(named("object|encoding")),
        Rule::Deny(named("xgroup|destroy")),
        Rule::Channels("news:*".into()),
        Rule::Keys(KeyPattern::new("r*".into(), true, false)),
        Rule::Keys(KeyPattern::new("w*".into(), false, true)),
    ]);
    let permissions = Permissions::unless_unrestricted(&user.expect("valid")).expect("restricted");
    let key = |key: &str| Err(Denied::Key(key.into()));
    for (line, verdict) in [
        ("HGET r f", Ok(())),
        ("HLEN r", Err(Denied::Command)),
        ("OBJECT REFCOUNT r", Ok(())),
        ("object Encoding r", Err(Denied::Command)),
        ("OBJECT REFCOUNT x", key("x")),
        ("SET w v", Ok(())),
        ("SET w v GET", key("w")),
        ("SUNIONSTORE w r x", key("x")),
        ("KEYS r*", Ok(())),
        ("KEYS *", Err(Denied::Listing)),
        ("RANDOMKEY", Err(Denied::Listing)),
        ("FLUSHDB", Err(Denied::AllKeys)),
        ("TIME", Ok(())),
        ("PUBLISH news:1 m", Ok(())),
        ("PUBLISH r m", Err(Denied::Channel("r".into()))),
        ("PUBSUB NUMPAT", Ok(())),
        ("XGROUP DESTROY w g", Err(Denied::Command)),
        ("XGROUP SETID w g 0", Ok(())),
    ] {
        let ScriptCommand { spec, action } = parsed(line).expect(line);
        assert_eq!(permissions.check(spec, &action, Database::FIRST), verdict, "{line}");
    }
}

#[test]
fn only_a_user_with_every_right_needs_no_check() {
    let all = [Rule::AllCommands, Rule::AllKeys, Rule::AllChannels];
    let needs_check = |last: Rule| {
        let user = User::with_rules(all.iter().cloned().chain([last])).expect("valid");
        Permissions::unless_unrestricted(&user).is_some()
    };
    assert!(!needs_check(Rule::On));
    let deny = Rule::Deny(Commands::Named("get".to_owned()));
    for rule in [Rule::NoCommands, deny, Rule::ResetKeys, Rule::ResetChannels] {
        assert!(needs_check(rule));
    }
}
