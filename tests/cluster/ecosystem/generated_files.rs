//! The output of `raft-server generate`, given to the programs that read it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

fn generate(directory: &Path, name: &str, arguments: &[&str]) -> PathBuf {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raft-server"));
    let path = directory.join(name);
    fs::write(&path, output_of(command.arg("generate").args(arguments))).expect("a file");
    path
}

/// The command must succeed without a warning.
fn output_of(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success() && output.stderr.is_empty(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

#[test]
#[ignore = "tools: needs systemd-analyze"]
fn systemd_accepts_the_unit() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let unit = generate(directory.path(), "raft-server.service", &["systemd"]);
    assert!(fs::read_to_string(&unit).expect("a file").contains("\nType=notify\n"));
    assert_eq!(output_of(Command::new("systemd-analyze").arg("verify").arg(unit)), "");
}

#[test]
#[ignore = "tools: needs bash"]
fn bash_completes_a_subcommand() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let script = generate(directory.path(), "completions", &["completions", "bash"]);
    let complete = "source \"$1\"; COMP_WORDS=(raft-server generate kub); COMP_CWORD=2; \
                    [[ $(complete -p raft-server) =~ -F.([^ ]+) ]]; \
                    ${BASH_REMATCH[1]} raft-server kub generate; echo \"${COMPREPLY[*]}\"";
    let output = output_of(Command::new("bash").args(["-c", complete, "bash"]).arg(script));
    assert_eq!(output, "kubernetes\n");
}

/// The objects of a YAML file, as a JSON list.
fn to_json(file: &Path) -> String {
    let script = "import json, sys, yaml; \
                  print(json.dumps(list(yaml.safe_load_all(open(sys.argv[1])))))";
    output_of(Command::new("/usr/bin/python3").args(["-c", script]).arg(file))
}

#[test]
#[ignore = "tools: needs python3-yaml"]
fn each_server_of_a_compose_file_gets_the_whole_entry_point() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    for arguments in [&["compose"][..], &["compose", "--secure"]] {
        let output = Command::new(env!("CARGO_BIN_EXE_raft-server"))
            .arg("generate")
            .args(arguments)
            .output();
        let file = directory.path().join("compose.yml");
        fs::write(&file, output.expect("start the binary").stdout).expect("a file");
        let [compose]: [Value; 1] = serde_json::from_str(&to_json(&file)).expect("one object");
        let script = compose["services"]["raft3"]["entrypoint"][2].as_str().expect("a script");
        assert!(script.ends_with("exec \"$$0\" \"$$@\"\n"), "{script}");
    }
}

#[test]
#[ignore = "tools: needs python3-yaml"]
fn the_network_policy_opens_the_peer_port_only_to_the_servers() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("raft.yml");
    let binary = env!("CARGO_BIN_EXE_raft-server");
    let output = Command::new(binary).args(["generate", "kubernetes", "--name=db"]).output();
    fs::write(&file, output.expect("start the binary").stdout).expect("a file");
    let [.., set, policy]: [Value; 6] = serde_json::from_str(&to_json(&file)).expect("six objects");
    let servers = &set["spec"]["selector"];
    assert_eq!(&policy["spec"]["podSelector"], servers);
    let labelled = |label: &str| json!({"matchLabels": {label: "true"}});
    let rule = |from: Value, ports: &[u16]| {
        let ports: Vec<Value> = ports.iter().map(|port| json!({"port": port})).collect();
        json!({"from": [from], "ports": ports})
    };
    let rules = json!([
        rule(json!({"podSelector": servers}), &[7001, 7101, 7201]),
        rule(json!({"podSelector": labelled("db-client")}), &[7001, 7301]),
        rule(json!({"namespaceSelector": {}, "podSelector": labelled("db-metrics")}), &[7201]),
    ]);
    assert_eq!(policy["spec"]["ingress"], rules);
}

#[test]
#[ignore = "tools: needs python3-yaml"]
fn the_kubernetes_objects_refer_to_each_other() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = generate(directory.path(), "raft.yml", &["kubernetes", "--name=db", "--secure"]);
    let [config, headless, clients, budget, set]: [Value; 5] =
        serde_json::from_str(&to_json(&file)).expect("five objects");

    let pod = &set["spec"]["template"];
    let labels = &pod["metadata"]["labels"];
    assert_eq!(labels["app.kubernetes.io/instance"], "db");
    for service in [&headless, &clients] {
        assert_eq!(&service["spec"]["selector"], labels);
    }
    for owner in [&budget, &set] {
        assert_eq!(&owner["spec"]["selector"]["matchLabels"], labels);
    }
    assert_eq!(set["spec"]["serviceName"], headless["metadata"]["name"]);
    let sources =
        json!([{"configMap": {"name": config["metadata"]["name"]}}, {"secret": {"name": "db"}}]);
    assert_eq!(pod["spec"]["volumes"][0]["projected"]["sources"], sources);
    let port = &pod["spec"]["containers"][0]["readinessProbe"]["httpGet"]["port"];
    let cluster_file = config["data"]["cluster.toml"].as_str().expect("a file");
    assert!(cluster_file.contains(&format!("http_listen = \"[::]:{port}\"")), "{cluster_file}");
}

/// Runs a script in `directory`, which is also the home directory.
fn run_script(directory: &Path, script: &str) -> String {
    let program = "raft-server() { \"$0\" \"$@\"; }";
    let mut shell = Command::new("bash");
    shell.args(["-ec", &format!("{program}\n{script}"), env!("CARGO_BIN_EXE_raft-server")]);
    output_of(shell.current_dir(directory).env("HOME", directory))
}

#[test]
#[ignore = "tools: needs bash"]
fn the_examples_install_the_completions_in_an_empty_home_directory() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let help = run_script(home.path(), "raft-server generate completions --help");
    let (_, examples) = help.split_once("Examples:").expect("examples");
    let (examples, _for_zsh) = examples.split_once("source <(").expect("an example for zsh");
    run_script(home.path(), examples);
    assert!(home.path().join(".config/fish/completions/raft-server.fish").exists());
}

#[test]
#[ignore = "tools: needs bash and openssl"]
fn the_comments_of_the_kubernetes_objects_create_a_secret_that_suits_the_pods() {
    // It returns the ConfigMap if its name is right, and mounts the Secret beside its file.
    const KUBECTL: &str = r#"kubectl() {
        mkdir -p pod
        case "$3 $4" in
            'get secret') [ -e pod/password ] ;;
            'get configmap')
                sed '/^---/q' raft.yml | grep -qx "  name: $5" &&
                    sed -n '/cluster.toml: |$/,/^---/s/^    //p' raft.yml | tee pod/cluster.toml ;;
            'create secret') shift 9; cp "${@#--from-file=}" pod ;;
            *) cat ;;
        esac
    }"#;
    let directory = tempfile::tempdir().expect("a temporary directory");
    let create_secret = |replicas: &str, last: &str| {
        let arguments = ["kubernetes", "--secure", "--replicas", replicas];
        let text = fs::read_to_string(generate(directory.path(), "raft.yml", &arguments));
        let text = text.expect("a file");
        let steps = Vec::from_iter(text.lines().filter_map(|line| line.strip_prefix("#   ")));
        run_script(directory.path(), &format!("exec 2>&1\n{KUBECTL}\n{}{last}", steps.join("\n")))
    };
    let lasting_files = || {
        let read = |name| fs::read(directory.path().join("pod").join(name)).expect(name);
        ["password", "ca.pem", "server-1.pem"].map(read)
    };
    let check =
        |id| format!("\nraft-server serve --check-config --id {id} --config pod/cluster.toml");
    assert!(create_secret("3", &check(3)).contains("its certificate is valid until"));
    let before = lasting_files();
    assert!(create_secret("5", &check(5)).contains("its certificate is valid until"));
    // In another directory, the lines would create a new CA.
    fs::remove_file(directory.path().join("ca.key")).expect("the key of the CA");
    assert!(create_secret("5", " || true").contains("The Secret exists"));
    assert!(lasting_files() == before);
    assert!(!directory.path().join("pod/ca.key").exists());
    for domain in ["", ".default", ".default.svc", ".default.svc.cluster.local"] {
        let verify = "openssl verify -CAfile ca.pem -verify_hostname raft-server-client";
        let output = run_script(directory.path(), &format!("{verify}{domain} server-1.pem"));
        assert!(output.contains(": OK"), "{output}");
    }
}
