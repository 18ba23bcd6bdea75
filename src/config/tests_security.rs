//! `[tls]`, `[auth]` and the password file.

use std::fs;
use std::path::Path;

use super::*;

fn parse(sections: &str) -> Result<ClusterConfig, String> {
    let text = format!(
        "[cluster]\nid = \"c\"\n{sections}\n\
         [[server]]\nid = 2\nclient = \"a:1\"\npeer = \"a:2\"\n"
    );
    ClusterConfig::parse(&text, Path::new("/etc/raft/cluster.toml")).map_err(|it| it.to_string())
}

#[test]
fn an_empty_tls_section_requires_tls_on_both_ports() {
    assert_eq!(parse("").expect("it is valid").tls, None);
    let file = parse("[tls]").expect("it is valid");
    assert_eq!(file.tls, Some(Tls::default()));
    let tls = file.tls_of(2).expect("its paths are valid");
    assert_eq!((tls.clients, tls.peers), (TlsMode::Required, TlsMode::Required));
    assert_eq!(tls.key_file, Path::new("/etc/raft/tls/server-2.key"));
}

#[test]
fn mistakes_are_explained_and_repeat_no_password() {
    for (sections, expected) in [
        ("[tls]\nclients = \"yes\"", "`off`, `optional`, `required`"),
        ("[tls]\nclients = required", "needs quotes"),
        ("[tls]\ncert = \"a.pem\"", "did you mean `cert_file`"),
        ("[tls]\nhandshake_ms = \"0s\"", "between 1 and"),
        ("[tls]\nclients = \"optional\"\nclient_certificates = true", "presents no certificate"),
        ("[auth]\npassword = \"hunter2\"", "put the password in a file"),
        ("[auth]\npassword = hunter2", "put the password in a file"),
        ("[limits]\nrequirepass = hunter2", "put the password in a file"),
    ] {
        let error = parse(sections).expect_err(sections);
        assert!(error.contains(expected) && !error.contains("hunter2"), "{sections}: {error}");
    }
}

#[test]
fn a_password_file_is_one_line_however_it_was_saved() {
    let directory = tempfile::tempdir().expect("there is a temporary directory");
    let read = |bytes: &[u8]| {
        let file = directory.path().join("password");
        fs::write(&file, bytes).expect("the directory is writable");
        read_password(&file).map_err(|error| error.to_string())
    };
    let utf16 = |text: &str, order: fn(u16) -> [u8; 2]| -> Vec<u8> {
        text.encode_utf16().flat_map(order).collect()
    };
    let marked = [u16::to_le_bytes, u16::to_be_bytes].map(|it| utf16("\u{feff}pä ss\r\n", it));
    let texts = [
        "pä ss",
        "pä ss\n",
        "pä ss\r",
        "pä ss\r\r\n",
        "pä ss\r\n\r\n",
        "\u{feff}pä ss\n",
        "\u{feff}\u{feff}pä ss\n",
        " \npä ss\r\n\t\r\n",
    ];
    for bytes in texts.map(str::as_bytes).into_iter().chain(marked.iter().map(Vec::as_slice)) {
        let password = read(bytes).expect("it has one line");
        assert_eq!(password.as_bytes(), "pä ss".as_bytes());
        assert_eq!(format!("{password:?}"), "Password(hidden)");
    }
    for (bytes, expected) in [
        (&b" \n"[..], "empty"),
        (b"hunter2\nhunter2\n", "one line"),
        (b"hunter2\r\n\x1a", "Ctrl-Z"),
        (b"hunter2\xe4", "Latin-1"),
        (&utf16("hunter2", u16::to_le_bytes), "UTF-16 without a byte order mark"),
        (&utf16("hunter2", u16::to_be_bytes), "UTF-16 without a byte order mark"),
        (b"\xff\xfe\0\0h\0\0\0", "UTF-32"),
        (&b"hunter2".repeat(1000), "longer than"),
    ] {
        let error = read(bytes).expect_err(expected);
        assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
    }
}

#[test]
fn everything_on_its_line_is_part_of_a_password_and_a_likely_accident_is_named() {
    let directory = tempfile::tempdir().expect("there is a temporary directory");
    let file = directory.path().join("password");
    for (line, oddity) in [
        ("#a b=\"c\"", None),
        ("\"a\" ", Some("begins or ends with a space")),
        ("'a'", Some("begins and ends with a quote")),
        ("a\u{200b}", Some("has an invisible character")),
        ("\x1a", Some("has an invisible character")),
    ] {
        fs::write(&file, format!("{line}\r\n")).expect("the directory is writable");
        let password = read_password(&file).expect("it has one line");
        assert_eq!((password.as_bytes(), password.oddity()), (line.as_bytes(), oddity));
    }
    let link = directory.path().join("link");
    std::os::unix::fs::symlink("gone", &link).expect("the directory is writable");
    let error = read_password(&link).expect_err("the link is broken").to_string();
    assert!(error.contains("a link to gone, which does not exist"), "{error}");
}
