//! `raft-server certs`: what it writes, and what it leaves alone.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, SystemTime};

use raft_server::internals::transport::tls::issue::{Authority, days};
use raft_server::internals::transport::tls::{CertificateInfo, PeerName, pem};
use tempfile::TempDir;

use crate::cli::program::{raft_server, run};

/// A directory with a cluster.toml, in which the commands run.
struct Site(TempDir);

impl Site {
    fn new(servers: u32, tls: &str) -> Site {
        let site = Site(tempfile::tempdir().expect("a temporary directory"));
        site.configure(servers, tls);
        site
    }

    fn configure(&self, servers: u32, tls: &str) {
        let mut text = format!("[cluster]\nid = \"blue\"\n{tls}\n");
        for id in 1..=servers {
            let host = if id == 1 { "127.0.0.1".to_owned() } else { format!("DB{id}.example") };
            text += &format!("[[server]]\nid = {id}\nclient = \"{host}:700{id}\"\n");
            text += &format!("peer = \"10.0.0.{id}:7100\"\n");
        }
        self.write("cluster.toml", &text);
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).expect("a writable directory");
    }

    /// Checks the exit code, and returns all output.
    fn run(&self, line: &str, expected: i32) -> String {
        let arguments: Vec<&str> = line.split(' ').collect();
        let (code, stdout, stderr) = run(raft_server(&arguments).current_dir(&self.0));
        assert_eq!(code, Some(expected), "{line}: {stdout}{stderr}");
        stdout + &stderr
    }

    fn files(&self) -> BTreeMap<String, String> {
        let entries = fs::read_dir(self.path("tls")).expect("a directory").flatten();
        let read = |path| fs::read_to_string(path).expect("a text file");
        entries.map(|it| (it.file_name().to_string_lossy().into_owned(), read(it.path()))).collect()
    }

    /// Like `run`, but returns the names of the files that were created, changed or removed.
    fn changes(&self, line: &str, expected: i32) -> String {
        let before = self.files();
        self.run(line, expected);
        let after = self.files();
        let mut all = before.clone();
        all.extend(after.clone());
        let changed = all.into_keys().filter(|name| before.get(name) != after.get(name));
        changed.collect::<Vec<_>>().join(" ")
    }

    fn assert_server_accepts_its_files(&self, id: u32) {
        assert!(self.run(&format!("serve --check-config --id {id}"), 0).contains("valid until"));
    }
}

#[test]
fn certs_creates_private_keys_and_then_only_what_is_missing() {
    let site = Site::new(2, "");
    let output = site.run("certs --host lb.example --days 40", 0);
    for expected in [
        "server 1 (127.0.0.1 localhost ::1 10.0.0.1 lb.example), expires 20",
        "server 2 (db2.example 10.0.0.2 lb.example), expires 20",
        "to server 2 on 10.0.0.2: tls/ca.pem tls/server-2.pem tls/server-2.key\n",
        "\n  [tls]\n",
    ] {
        assert!(output.contains(expected), "{expected:?} is not in {output}");
    }
    let mode = |name| fs::metadata(site.path(name)).expect("a file").permissions().mode() & 0o777;
    assert_eq!(["tls", "tls/ca.key", "tls/server-2.key"].map(mode), [0o700, 0o600, 0o600]);
    let chain = pem::certificates(&site.path("tls/server-2.pem")).expect("a certificate");
    let info = CertificateInfo::parse(&chain[0]).expect("a certificate");
    let now = SystemTime::now();
    let hour = Duration::from_secs(3600);
    assert!(info.not_before < now - 14 * hour);
    assert!((now + 959 * hour..now + 961 * hour).contains(&info.not_after));

    assert_eq!(site.changes("certs", 0), "");
    site.configure(3, "[tls]");
    assert_eq!(site.changes("certs", 0), "server-3.key server-3.pem");
    assert_eq!(site.changes("certs --client app", 0), "client-app.key client-app.pem");
    assert_eq!(site.changes("certs --client app --renew", 0), "client-app.key client-app.pem");
    assert_eq!(site.changes("certs --renew --id 2", 0), "server-2.key server-2.pem");
    assert!(site.run("certs --id 2", 0).contains("lb.example"), "a renewal keeps the hosts");
    (1..=3).for_each(|id| site.assert_server_accepts_its_files(id));
}

#[test]
fn certs_replaces_no_key_unasked() {
    let site = Site::new(2, "[tls]");
    site.run("certs", 0);
    let files = site.files();
    assert_eq!(site.changes("certs --host new.example", 12), "");

    let ca = Authority::from_pem(&files["ca.pem"], &files["ca.key"]).expect("a CA");
    let past = days(1).start - Duration::from_secs(60)..days(1).start;
    let expired = ca.issue_server(&PeerName::new("blue", 1), &[], past).expect("a certificate");
    site.write("tls/server-1.pem", &expired.certificate);
    site.write("tls/server-1.key", &expired.key);
    fs::remove_file(site.path("tls/server-2.pem")).expect("a file");
    assert_eq!(site.changes("certs", 12), "");
    let output = site.run("certs", 12);
    assert!(output.contains("expired") && output.contains("--renew --id 1 --id 2"), "{output}");

    let other = Authority::new("blue", days(1)).expect("a CA");
    site.write("tls/ca.key", &other.own().key);
    assert_eq!(site.changes("certs --renew", 3), "", "the key is another CA's");
    fs::remove_file(site.path("tls/ca.pem")).expect("a file");
    assert_eq!(site.changes("certs --renew", 3), "", "the CA's key has no certificate");
    fs::remove_file(site.path("tls/ca.key")).expect("a file");
    assert_eq!(site.changes("certs", 3), "", "a new CA would not match the servers' files");
    for some in ["--renew --id 2", "--renew --client app"] {
        assert_eq!(site.changes(&format!("certs {some}"), 3), "", "server 1 would be cut off");
    }
    fs::remove_file(site.path("tls/server-2.key")).expect("a file");
    assert_eq!(site.changes("certs --id 2", 3), "", "server 1 would be cut off");
    site.run("certs --renew --id 1 --id 2", 0);
    site.assert_server_accepts_its_files(1);
}

#[test]
#[ignore = "tools: needs openssl"]
fn certs_signs_with_a_ca_of_any_name() {
    for subject in ["/DC=com/DC=example/DC=corp/CN=CA", "/OU=IT/OU=PKI/CN=CA", "/O=A+OU=B/CN=CA"] {
        let site = Site::new(1, "[tls]");
        fs::create_dir(site.path("tls")).expect("a directory");
        let openssl = |line: &str| {
            let mut command = std::process::Command::new("openssl");
            let (code, _, errors) =
                run(command.args(line.split(' ')).current_dir(site.path("tls")));
            assert_eq!(code, Some(0), "{subject}: {errors}");
        };
        openssl(&format!(
            "req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.pem -days 99 -subj {subject} \
             -addext keyUsage=critical,keyCertSign"
        ));
        site.run("certs --client app", 0);
        openssl("verify -x509_strict -CAfile ca.pem server-1.pem client-app.pem");
        site.assert_server_accepts_its_files(1);
    }
}

#[test]
fn certs_refuses_a_ca_key_in_the_ca_file() {
    let site = Site::new(1, "[tls]");
    assert!(site.run("certs --ca-key ./tls/ca.pem", 3).contains("a file of its own"));
    site.run("certs", 0);
    let files = site.files();
    site.write("tls/ca.pem", &(files["ca.pem"].clone() + &files["ca.key"]));
    assert_eq!(site.changes("certs --renew --ca-key tls/ca.pem", 3), "");
    assert_eq!(site.changes("certs --rotate-ca add", 3), "");
}

#[test]
fn the_advice_to_renew_works_and_the_group_can_still_read_the_key() {
    let site = Site::new(2, "[tls]");
    let missing = site.run("serve --check-config --id 2", 3);
    assert!(missing.contains("create it with `raft-server certs`, or copy it"), "{missing}");
    site.run("certs --days 5", 0);
    assert!(site.run("certs", 0).contains("renew it with `raft-server certs --renew --id 2`"));
    let key = site.path("tls/server-2.key");
    for (before, after) in [(0o640, 0o640), (0o666, 0o640), (0o600, 0o600)] {
        fs::set_permissions(&key, fs::Permissions::from_mode(before)).expect("a file");
        assert!(!site.run("certs --renew --id 2", 0).contains("SOON"));
        assert_eq!(fs::metadata(&key).expect("a file").permissions().mode() & 0o777, after);
    }
}

#[test]
fn the_advice_for_a_server_without_a_block_creates_its_certificate() {
    let site = Site::new(2, "[tls]");
    site.run("certs", 0);
    let check = "serve --join --check-config --id 4";
    let missing = site.run(check, 3);
    let advice = missing.rsplit('`').nth(1).and_then(|it| it.strip_prefix("raft-server "));
    site.run(advice.expect("a command"), 0);
    assert!(site.run(check, 0).contains("valid until"));
}

#[test]
fn the_examples_for_a_configuration_and_its_certificates_work() {
    let site = Site::new(0, "");
    for (command, count) in [("generate config", 2), ("certs", 6)] {
        let help = site.run(&format!("{command} --help"), 0);
        let examples = help.lines().filter_map(|line| line.strip_prefix("  raft-server "));
        let examples = Vec::from_iter(examples.filter_map(|line| line.split("  ").next()));
        assert_eq!(examples.len(), count, "{help}");
        for example in examples {
            match example.split_once(" > ") {
                Some((line, file)) => site.write(file, &site.run(line, 0)),
                None => _ = site.run(example, 0),
            }
        }
    }
}

#[test]
fn certs_refuses_names_and_paths_that_cannot_work() {
    let site = Site::new(2, "[tls]\nkey_file = \"server.key\"");
    assert!(site.run("certs", 3).contains("two files would be server.key"));
    for options in ["--client ../x", "--host db:7001", "--days 0", "--renew --rotate-ca add"] {
        site.run(&format!("certs --out tls {options}"), 2);
    }
    site.run("certs --id 3", 3);
    assert!(!site.path("tls").exists());
    site.run("certs --out tls", 0);
    assert_eq!(site.files().len(), 6);
}

#[test]
fn the_steps_of_a_rotation_run_only_in_order_and_drop_only_the_old_ca() {
    let site = Site::new(1, "[tls]");
    site.run("certs --client app", 0);
    let old = site.files();
    let company = Authority::new("company", days(1)).expect("a CA").own().certificate.clone();
    site.write("tls/ca.pem", &(company.clone() + &old["ca.pem"]));
    let step = |name: &str, code| {
        let changes = site.changes(&format!("certs --rotate-ca {name}"), code);
        site.assert_server_accepts_its_files(1);
        changes
    };
    assert_eq!([step("switch", 1), step("finish", 1)], ["", ""]);
    assert_eq!(step("add", 0), "ca-new.key ca-old.pem ca.pem");
    assert_eq!([step("add", 0), step("finish", 1)], ["", ""]);
    assert_eq!(
        step("switch", 0),
        "ca-new.key ca-old-1.key ca.key client-app.key client-app.pem server-1.key server-1.pem"
    );
    assert_eq!([step("switch", 0), step("add", 1)], ["", ""]);

    // As if `switch` had been interrupted.
    site.write("tls/client-app.pem", &old["client-app.pem"]);
    assert_eq!(step("finish", 1), "");
    assert_eq!(step("switch", 0), "client-app.key client-app.pem");

    assert_eq!(step("finish", 0), "ca-old.pem ca.pem");
    let new = site.files();
    assert!(new["ca.pem"].contains(&company) && !new["ca.pem"].contains(&old["ca.pem"]));
    assert_eq!(new["ca-old-1.key"], old["ca.key"]);
    assert_eq!(site.changes("certs --client app", 0), "");
}

#[test]
fn the_password_variable_of_redis_is_not_sent_unasked() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound").to_string();
    let server = thread::spawn(move || {
        let mut socket = listener.accept().expect("a client").0;
        let mut request = [0; 14];
        socket.read_exact(&mut request).expect("a request");
        socket.write_all(b"-LOADING starting\r\n").expect("an open socket");
        request
    });
    run(raft_server(&["status", &address]).env("REDISCLI_AUTH", "hunter2"));
    assert_eq!(&server.join().expect("no panic"), b"*1\r\n$4\r\nPING\r\n");
}

#[test]
fn a_password_among_the_arguments_is_refused_and_not_repeated() {
    let site = Site::new(1, "");
    for line in [
        "status 127.0.0.1:1 --password hunter2",
        "backup --password=hunter2",
        "bench -a hunter2",
        "status -ahunter2",
        "status --pass \u{2013}hunter2",
        "status redis://default:hunter2@127.0.0.1:1",
    ] {
        let output = site.run(line, 2);
        assert!(output.contains("--password-file") && !output.contains("hunter2"), "{output}");
    }
}

#[test]
fn a_server_without_a_block_gets_a_certificate_and_takes_part_in_a_rotation() {
    let site = Site::new(1, "[tls]");
    site.run("certs", 0);
    assert!(site.run("certs --id 4", 3).contains("--host"));
    assert_eq!(site.changes("certs --id n1004 --host db4.example", 0), "server-4.key server-4.pem");
    assert!(site.run("certs", 0).contains("server 4 (db4.example)"));
    site.run("certs --rotate-ca add", 0);
    assert!(site.changes("certs --rotate-ca switch", 0).contains("server-4.pem"));
    site.run("certs --rotate-ca finish", 0);
    assert!(site.run("certs --id 4", 0).contains("server 4 (db4.example)"));
}
