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
    let usable = "valid until";
    let pass = "-passout pass:secret";
    let x509 = "openssl x509 -inform der";
    let pkey = "openssl pkey -inform der";
    let pkcs12 = "openssl pkcs12 -nodes";
    // Each case has the words of the message, and the advised command that converts the file.
    for (line, file, words, advice) in [
        ("x509 -in c -text", "pem", usable, None),
        ("genpkey -algorithm ed25519", "key", "not the key of", None),
        ("x509 -in c -outform der", "pem", "PEM", Some(x509)),
        ("ec -in k -outform der", "key", "PEM", Some(pkey)),
        ("pkcs8 -topk8 -nocrypt -in k -outform der", "key", "PEM", Some(pkey)),
        (&format!("pkcs8 -topk8 -in k {pass}"), "key", "passphrase", Some("openssl pkey")),
        (&format!("pkcs8 -topk8 -in k {pass} -outform der"), "key", "PEM", Some(pkey)),
        (&format!("ec -in k -aes256 {pass}"), "key", "passphrase", Some("openssl pkey")),
        (&format!("pkcs12 -export -in c -inkey k {pass}"), "pem", "PKCS#12", Some(pkcs12)),
        (&format!("pkcs12 -export -in c -inkey k {pass}"), "key", "PKCS#12", Some(pkcs12)),
        ("crl2pkcs7 -nocrl -certfile c", "pem", "no certificate in PEM form", None),
        ("crl2pkcs7 -nocrl -certfile c -outform der", "pem", "it is binary", None),
        ("req -new -key k -subj /CN=a", "pem", "no certificate in PEM form", None),
        ("x509 -in c -trustout -addtrust serverAuth", "pem", "no certificate in PEM form", None),
        ("pkey -in k -pubout", "key", "no private key in PEM form", None),
        ("base64 -A -in k", "key", "no private key in PEM form", None),
    ] {
        shell(&cluster, "cp c server-1.pem; cp k server-1.key");
        shell(&cluster, &format!("openssl {line} > server-1.{file}"));
        let output = text(&check(&cluster).output().expect("start the binary"));
        assert!(output.contains(words), "{line}: {output}");
        if let Some(advice) = advice {
            assert!(output.contains(&format!("`{advice}`")), "{line}: {output}");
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
        let mut command = Command::new(&binary);
        let owner = rustix::process::geteuid();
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
