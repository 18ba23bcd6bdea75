//! `raft-server generate`. `tests/cluster/ecosystem` tries the files with other programs.

use std::path::Path;
use std::process::Command;

use raft_server::internals::config::ClusterConfig;

use crate::cli::program::{raft_server, run};

fn generate(arguments: &[&str]) -> String {
    let (code, stdout, stderr) = run(raft_server(&["generate"]).args(arguments));
    assert_eq!((code, stderr.as_str()), (Some(0), ""), "{arguments:?}");
    stdout
}

fn parse(text: &str) -> ClusterConfig {
    let file = ClusterConfig::parse(text, Path::new("cluster.toml")).expect("a valid file");
    file.check_not_placeholder().expect("a cluster id of its own");
    file
}

fn config_map(manifest: &str) -> ClusterConfig {
    let (_, config) = manifest.split_once("cluster.toml: |\n").expect("a ConfigMap");
    parse(config.split("\n---").next().expect("its end"))
}

#[test]
fn a_cluster_that_other_hosts_reach_without_a_password_needs_a_decision_and_gets_no_console() {
    let with_warning = |arguments: &[&str]| {
        let (code, stdout, stderr) =
            run(raft_server(&["generate"]).args(arguments).arg("--no-password"));
        assert!(code == Some(0) && stderr.contains("warning: with --no-password"), "{stderr}");
        stdout
    };
    for hosts in ["db1,db2", "127.0.0.1,10.0.0.2", "fd00::1"] {
        let (code, stdout, stderr) =
            run(&mut raft_server(&["generate", "config", "--hosts", hosts]));
        assert!(
            code == Some(2) && stdout.is_empty() && stderr.contains("--no-password"),
            "{stderr}"
        );
        let open = parse(&with_warning(&["config", "--hosts", hosts]));
        assert!(open.auth.no_password && !open.dashboard.enabled);
        assert!(parse(&generate(&["config", "--hosts", hosts, "--secure"])).dashboard.enabled);
    }
    for arguments in [&["config"][..], &["config", "--hosts", "localhost,127.0.0.1,::1"]] {
        assert!(parse(&generate(arguments)).dashboard.enabled);
    }
    let open = with_warning(&["kubernetes"]);
    let secure = generate(&["kubernetes", "--secure"]);
    assert!(open.contains("\nkind: NetworkPolicy\n") && !config_map(&open).dashboard.enabled);
    let (_, undecided, stderr) = run(&mut raft_server(&["generate", "kubernetes"]));
    assert!(stderr.contains("the pods will refuse to start"), "{stderr}");
    assert!(config_map(&open).auth.no_password && !config_map(&undecided).auth.no_password);
    assert!(secure.contains("\n  sessionAffinity: ClientIP\n"));
    assert!(!secure.contains("NetworkPolicy") && config_map(&secure).dashboard.enabled);
}

#[test]
fn every_configuration_has_a_new_cluster_id_and_the_default_settings() {
    let [one, other] = [(); 2].map(|()| generate(&["config"]));
    assert!(!one.contains("placeholder"), "{one}");
    assert!(one.contains("\nsentinel = \"127.0.0.1:7303\"\n"), "{one}");
    let one = parse(&one);
    let other = parse(&other);
    assert_ne!(one.cluster.id, other.cluster.id);
    assert_eq!((one.limits.clone(), one.tls.clone()), Default::default());
    assert_eq!(one.members()[2].peer, "127.0.0.1:7103");
    assert_eq!(one.http_of(3), Some("127.0.0.1:7203"));
}

#[test]
fn a_configuration_names_the_given_hosts() {
    let hosts = "db1.example,10.0.0.2,fd00::3,db1.example";
    let options = ["--cluster", "blue", "--secure", "--data", "/my \"disk\"", "--backups", "/b"];
    let file = parse(&generate(&[&["config", "--hosts", hosts], &options[..]].concat()));
    let clients: Vec<_> = file.members().into_iter().map(|member| member.client).collect();
    assert_eq!(
        clients,
        ["db1.example:7001", "10.0.0.2:7001", "[fd00::3]:7001", "db1.example:7002"]
    );
    assert_eq!(file.servers[0].peer_listen.as_deref(), Some("[::]:7101"));
    assert_eq!(file.servers[1].peer_listen, None);
    assert_eq!(file.backup.directory.as_deref(), Some(Path::new("/b")));
    assert_eq!(file.servers[1].data.as_deref(), Some(Path::new("/my \"disk\"/server-2")));
    assert!(file.cluster.id == "blue" && file.tls.is_some() && file.auth.password_file.is_some());
}

#[test]
fn a_stateful_set_has_one_server_for_each_pod_and_can_be_generated_again() {
    let arguments =
        ["kubernetes", "--name", "db", "--namespace", "shop", "--replicas=5", "--secure"];
    let text = generate(&arguments);
    assert_eq!(text, generate(&arguments));
    let file = config_map(&text);
    assert_eq!((file.cluster.id.as_str(), file.servers.len()), ("db.shop", 5));
    assert_eq!(file.members()[4].peer, "db-4.db.shop.svc:7101");
    assert!(text.contains("replicas: 5") && text.contains("maxUnavailable: 1"), "{text}");
    assert!(generate(&["kubernetes", "--replicas=2", "--secure"]).contains("maxUnavailable: 0"));
}

/// Kubernetes refuses to change the claims of an existing StatefulSet.
#[test]
fn a_stateful_set_has_a_second_claim_only_with_backups() {
    for (option, claims) in [("--replicas=3", 1), ("--backups", 2), ("--backups=1TiB", 2)] {
        let text = generate(&["kubernetes", "--secure", option]);
        assert_eq!(text.matches("accessModes").count(), claims);
        assert_eq!(config_map(&text).backup.directory.is_some(), claims == 2);
    }
}

/// Up to release 0.1.2, the pods mounted a ConfigMap with the name of the StatefulSet.
#[test]
fn the_pods_of_another_release_keep_their_own_config_map() {
    let text = generate(&["kubernetes", "--name=db", "--secure"]);
    let name_after = |start: &str| {
        let (_, rest) = text.split_once(start).expect(start);
        rest.lines().find_map(|line| line.trim().strip_prefix("name: ")).expect("a name")
    };
    let own = concat!("db-", env!("CARGO_PKG_VERSION"));
    assert_eq!([name_after("kind: ConfigMap"), name_after("- configMap:")], [own; 2]);
}

#[test]
fn a_compose_file_has_a_service_for_each_server_and_publishes_only_on_loopback() {
    let text = generate(&["compose", "--replicas=5", "--memory=2GiB"]);
    let (_, config) = text.split_once("CLUSTER_TOML: |\n").expect("a configuration");
    let file = parse(config.split("  entrypoint:").next().expect("its end"));
    assert_eq!(file.members()[4].peer, "raft5:7101");
    assert!(text.contains("hostname: raft5\n") && text.contains("mem_limit: 2048m\n"), "{text}");
    let ports = text.lines().filter_map(|line| line.strip_prefix("    ports: "));
    let ports = Vec::from_iter(ports.flat_map(|list| list.split(',')));
    assert!(ports.len() == 10 && ports.iter().all(|it| it.contains("\"127.0.0.1:")), "{ports:?}");
}

#[test]
fn a_browser_reaches_each_server_of_a_compose_file_at_its_published_port() {
    let text = generate(&["compose"]);
    for id in 1..=3 {
        assert!(text.contains(&format!(" http = \"localhost:720{id}\"\n")), "{text}");
        assert!(text.contains(&format!("\"127.0.0.1:720{id}:7201\"")), "{text}");
    }
}

#[test]
fn the_entry_point_of_a_compose_file_writes_the_configuration_unchanged() {
    let text = generate(&["compose"]);
    let between = |start, end| text.split(start).nth(1).and_then(|it| it.split(end).next());
    let config = between("CLUSTER_TOML: |\n", "  entrypoint:").expect("a configuration");
    let config = format!("{config}[auth]\npassword_file = '/%s $own\\n'");
    let script = between("    - |\n", "    - raft-server").expect("a script").replace("$$", "$");
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("cluster.toml");
    let mut shell = Command::new("sh");
    shell.args(["-ec", &script, "true"]).env("CLUSTER_TOML", &config);
    assert_eq!(run(shell.env("RAFT_SERVER_CONFIG", &path)).0, Some(0));
    assert_eq!(std::fs::read_to_string(path).expect("a file"), config);
}

#[test]
fn pods_can_be_drained() {
    let manifest = generate(&["kubernetes", "--secure", "--backups"]);
    assert!(!manifest.contains("emptyDir:"), "{manifest}");
    assert!(manifest.contains("mountPath: /tmp\n"), "{manifest}");
}

#[test]
fn a_unit_quotes_its_paths() {
    let unit = generate(&["systemd", "--binary", "/my bin/raft", "--config=/100%.toml", "--id=n2"]);
    let command = "\nExecStart=\"/my bin/raft\" serve --bootstrap --config /100%%.toml --id 2\n";
    assert!(unit.contains(command), "{unit}");
}

#[test]
fn an_image_copies_the_binary_or_compiles_it() {
    assert!(generate(&["dockerfile"]).contains("\nCOPY raft-server /usr/local/bin/"));
    let from_git = generate(&["dockerfile", "--git", "https://example.org/raft.git"]);
    assert!(from_git.contains("--git https://example.org/raft.git raft-server\n"), "{from_git}");
    assert!(from_git.contains("COPY --from=build"), "{from_git}");
}

#[test]
fn a_value_that_would_change_the_meaning_of_a_file_is_refused() {
    for arguments in [
        &["config", "--hosts", "db1:7001"][..],
        &["config", "--hosts", "a,,b"],
        &["config", "--hosts", "0.0.0.0"],
        &["config", "--cluster", "a\"\n[tls]"],
        &["config", "--cluster", "change-me"],
        &["systemd", "--user", "raft\nExecStartPre=/bin/true"],
        &["systemd", "--config", "/etc/$HOME\n"],
        &["dockerfile", "--git", "x; true"],
        &["compose", "--cluster", "$HOME"],
        &["compose", "--replicas", "10"],
        &["kubernetes", "--name", "Upper"],
        &["kubernetes", "--namespace", "no"],
        &["kubernetes", "--replicas", "0"],
        &["kubernetes", "--memory", "2"],
        &["kubernetes", "--image", "a b"],
        &["completions", "command.com"],
        &["terraform"],
    ] {
        let (code, stdout, stderr) = run(raft_server(&["generate"]).args(arguments));
        assert_eq!((code, stdout.as_str()), (Some(2), ""), "{arguments:?}");
        assert!(!stderr.is_empty(), "{arguments:?}");
    }
}
