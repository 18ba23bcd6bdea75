//! Certificates and keys as OpenSSL writes them, and files that another user owns.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

use crate::support::{BINARY, Cluster, text};

/// Runs a shell command in the directory of the certificates.
fn shell(cluster: &Cluster, line: &str) {
    let mut command = Command::new("sh");
    let output = command.args(["-ec", line]).current_dir(cluster.path().join("tls")).output();
    let output = output.expect("start sh");
    assert!(output.status.success(), "{line}: {}", text(&output));
}

fn check(cluster: &Cluster) -> Command {
    let mut command = cluster.command("serve", 1, &cluster.data(1));
    command.arg("--check-config");
    command
}

#[test]
#[ignore = "tools: needs openssl"]
fn what_openssl_writes_is_read_or_refused_with_its_cause() {
    let cluster = Cluster::prepare_open(1);
    cluster.enable_tls("");
    shell(&cluster, "cp server-1.pem c; cp server-1.key k");
    let (usable, pass) = ("valid until", "-passout pass:secret");
    for (line, file, words) in [
        ("x509 -in c -outform der", "pem", usable),
        ("x509 -in c -text", "pem", usable),
        ("ec -in k -outform der", "key", usable),
        ("pkcs8 -topk8 -nocrypt -in k -outform der", "key", usable),
        ("genpkey -algorithm rsa -outform der", "key", "not the key of"),
        ("genpkey -algorithm ed25519 -outform der", "key", "not the key of"),
        (&format!("pkcs8 -topk8 -in k {pass}"), "key", "passphrase"),
        (&format!("pkcs8 -topk8 -in k {pass} -outform der"), "key", "passphrase"),
        (&format!("ec -in k -aes256 {pass}"), "key", "passphrase"),
        (&format!("pkcs12 -export -in c -inkey k {pass}"), "pem", "PKCS#12"),
        (&format!("pkcs12 -export -in c -inkey k {pass}"), "key", "PKCS#12"),
        ("crl2pkcs7 -nocrl -certfile c", "pem", "PKCS#7"),
        ("crl2pkcs7 -nocrl -certfile c -outform der", "pem", "PKCS#7"),
        ("req -new -key k -subj /CN=a -outform der", "pem", "certificate request"),
        ("x509 -in c -trustout -addtrust serverAuth", "pem", "trust settings"),
        ("pkey -in k -pubout -outform der", "key", "a public key"),
        ("base64 -A -in k", "key", "base64 -d"),
    ] {
        shell(&cluster, "cp c server-1.pem; cp k server-1.key");
        shell(&cluster, &format!("openssl {line} > server-1.{file}"));
        let output = text(&check(&cluster).output().expect("start the binary"));
        assert!(output.contains(words), "{line}: {output}");
        if let Some(advice) = output.split('`').nth(1) {
            let answer = if line.contains(pass) { "-passin pass:secret" } else { "" };
            shell(&cluster, &format!("{advice} {answer} < server-1.{file} > converted"));
            shell(&cluster, &format!("mv converted server-1.{file}"));
            let output = text(&check(&cluster).output().expect("start the binary"));
            assert!(output.contains(usable), "{line}, then {advice}: {output}");
        }
    }
}

#[test]
fn a_file_that_the_user_may_not_read_is_reported_with_its_owner() {
    let cluster = Cluster::prepare_open(1);
    cluster.enable_tls("");
    cluster.enable_password("");
    // The user may be unable to reach the build directory.
    let directory = tempfile::TempDir::new().expect("a directory");
    let binary = directory.path().join("raft-server");
    shell(&cluster, &format!("cp '{BINARY}' '{}'; chmod -R a+rX ..", binary.display()));
    let set_mode = |path: &std::path::Path, mode| {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("a file");
    };
    set_mode(directory.path(), 0o755);
    for path in [cluster.password_file(), cluster.key_file(1), cluster.path().join("tls")] {
        set_mode(&path, 0);
        let (mut command, owner) = (Command::new(&binary), rustix::process::geteuid());
        if owner.is_root() {
            command.uid(65534).gid(65534); // no mode keeps root out
        }
        let output = command.args(check(&cluster).get_args()).output();
        let output = text(&output.expect("start the binary"));
        let cause = format!("{} belongs to user {} and group", path.display(), owner.as_raw());
        assert!(output.contains(&cause) && output.contains("with mode 000"), "{output}");
        set_mode(&path, 0o755);
    }
}
