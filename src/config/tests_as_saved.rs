//! A file as editors save it and people type it is read as meant, or refused with its cause.

use std::fs;
use std::path::{Path, PathBuf};

use super::paths::resolve;
use super::tests::{SAMPLE, complete_sample, parse, problem, with};
use super::*;

fn load(bytes: &[u8]) -> Result<ClusterConfig, String> {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("cluster.toml");
    fs::write(&path, bytes).expect("a file");
    let file = ClusterConfig::load(&path).map_err(|error| error.to_string())?;
    Ok(ClusterConfig { path: PathBuf::new(), ..file })
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn byte_order_marks_and_cr_lf_do_not_change_the_meaning() {
    let marked = format!("\u{feff}{SAMPLE}");
    let variants = [
        marked.clone().into_bytes(),
        marked.replace("[[server]]\n", "\u{feff}[[server]]\n").into_bytes(),
        utf16(&marked.replace('\n', "\r\n"), u16::to_le_bytes),
        utf16(&marked, u16::to_be_bytes),
        format!("\u{feff}{marked}").into_bytes(),
        SAMPLE.replace('\n', "\r\n").into_bytes(),
        SAMPLE.replace('\n', "\r\r\n").into_bytes(),
        format!("# it’s “ours”\u{a0}– 'all\n{SAMPLE}").into_bytes(),
    ];
    let expected = load(SAMPLE.as_bytes()).expect("the sample is valid");
    for (number, bytes) in variants.iter().enumerate() {
        assert_eq!(load(bytes).as_ref(), Ok(&expected), "variant {number}");
    }
}

#[test]
fn strings_are_never_changed() {
    let name = "it’s\u{a0}#1 – “é”";
    for quote in ["\"", "'", "\"\"\"", "'''"] {
        let file = parse(&format!("{}data = {quote}{name}{quote} # \"", with(""))).expect("valid");
        assert_eq!(file.servers[0].data, Some(name.into()));
    }
    let file = parse(&format!(r##"{}data = "a\"#b""##, with(""))).expect("valid");
    assert_eq!(file.servers[0].data, Some("a\"#b".into()));
}

#[test]
fn a_file_in_another_form_is_refused_with_its_cause() {
    let text = with("");
    let utf32: Vec<u8> = text.chars().flat_map(|it| u32::from(it).to_le_bytes()).collect();
    for (bytes, cause) in [
        ([text.as_bytes(), b"data = \"caf\xe9\""].concat(), ":7: this is not UTF-8"),
        ([b"# caf\xe9\n", text.as_bytes()].concat(), ":1: this is not UTF-8 (is it Latin-1"),
        (utf16(&text, u16::to_le_bytes), "UTF-16 without a byte order mark"),
        (utf16(&text, u16::to_be_bytes), "UTF-16 without a byte order mark"),
        (text.replace('\n', "\r").into_bytes(), "CR alone"),
        (text.replace(' ', "\u{a0}").into_bytes(), "no-break space"),
        (text.replace(' ', "\u{3000}").into_bytes(), "typographic space"),
        (format!("{text}\u{1a}").into_bytes(), "Ctrl-Z"),
        (b"# nothing\r\n".to_vec(), "only comments"),
        ([text.as_bytes(), &utf16("# more\n", u16::to_le_bytes)].concat(), "UTF-16"),
        (utf32, "UTF-32"),
        (format!("{text}# end\u{feff}[teaching]\n").into_bytes(), "byte order mark"),
        (Vec::new(), "is empty"),
    ] {
        let refusal = load(&bytes).expect_err(cause);
        assert!(refusal.contains(cause), "{refusal:?} lacks {cause:?}");
    }
}

#[test]
fn sizes_and_durations_take_units() {
    for (text, bytes) in [
        ("4096", 4096),
        ("1_000 B", 1000),
        ("100MB", 100_000_000),
        ("100\u{a0}mb", 100_000_000),
        ("2k", 2000),
        ("64MiB", 64 << 20),
        ("512Mi", 512 << 20),
        ("1.5 GiB", 3 << 29),
        ("1.1GB", 1_100_000_000),
    ] {
        assert_eq!(parse_bytes(text), Ok(bytes), "{text}");
    }
    for text in ["", "MB", "-1MB", "1,5GB", "1.000", "1 2MB", "5s", "1iB", "1e3", "99999999PB"] {
        assert!(parse_bytes(text).is_err(), "{text}");
    }
    let settings = "raft.election_ms = [\"0.5s\", \"2 s\"]\nstorage.snapshot_age_s = \"1h 30m\"";
    let file = parse(&with(settings).replace("id = 1", "id = \"n2\"")).expect("valid");
    assert_eq!((file.raft.election_ms, file.storage.snapshot_age_s), ([500, 2000], 5400));
    assert_eq!(file.servers[0].id, 2);
}

/// Also proves that no section is missing from the table in `suggest`.
#[test]
fn every_setting_may_be_quoted_and_is_sent_to_its_section() {
    let sample = parse(&complete_sample()).expect("the sample is valid");
    for (section, settings) in sample.raw.iter().filter(|(name, _)| *name != "cluster") {
        for (key, value) in settings.as_table().into_iter().flatten() {
            let top_level = problem(&with(&format!("{key} = {value}")));
            assert!(top_level.ends_with(&format!("belongs in [{section}]")), "{top_level}");
            if !value.is_array() && !value.is_table() {
                let unit = key.rsplit('_').next().filter(|it| ["bytes", "ms", "s"].contains(it));
                let plain = value.as_str().map_or(value.to_string(), str::to_owned);
                let text = format!("{section}.{key} = \"{plain}{}\"", unit.unwrap_or_default());
                assert_eq!(&parse(&with(&text)).expect("valid").raw[section][key], value);
            }
        }
    }
}

#[test]
fn a_mistake_is_refused_with_its_cause() {
    for (text, cause) in [
        (with("[limits]\nquota_bytes = \"1GB\""), ":3: `quota_bytes` is in the wrong place"),
        (with("[limits]\nquota = 1"), "`quota_bytes`, which belongs in [storage]"),
        (with("") + "heartbeat_ms = 40", "belongs in [raft]"),
        (with("[storage]\ndata = \"d\""), "belongs in a [[server]]"),
        (with("").replace("[[server]]", "[server]"), "write [[server]]"),
        (with("[[limits]]"), "write [limits]"),
        (with("[limits]\n[limits]"), ":3: [limits] appears twice"),
        (with("raft.election_ms = [300, 500, 700]"), "two values, as in [300, 500], but has 3"),
        (with("raft.election_ms = [300]"), "but has 1"),
        (with("raft.election_ms = \"300-500\""), "two values"),
        (with("raft.election_ms = [300ms, 1s]"), "[\"300ms\", \"1s\"]"),
        (with("limits.store_bytes = 100MB"), "needs quotes: limits.store_bytes = \"100MB\""),
        (with("limits.store_bytes = 1GB # it’s all"), "needs quotes: limits.store_bytes = \"1GB\""),
        (with("limits.store_bytes = \"1,5GB\""), "is not a size"),
        (with("limits.store_bytes = \"10000PB\""), "too large"),
        (with("storage.snapshot_age_s = \"1500ms\""), "not a multiple of 1s"),
        (with("raft.heartbeat_ms = \"1MB\""), "is not a duration"),
        (with("teaching.faults = yes"), "true or false"),
        (with("; note"), "a comment starts with #"),
        (with("").replace("id = 1", "id = n1"), "id = \"n1\""),
        (with("").replace("\"blue\"", "“blue”"), "typographic quote"),
        (with("").replace("blue\"", "blue”"), "typographic quote"),
        (with("").replace("blue", "blue–1"), "typographic dash"),
        (with("").replace(":7001", ":7001\u{a0}"), "no-break space"),
        (with("") + r#"data = "C:\Users""#, "single quotes"),
    ] {
        let problem = problem(&text);
        assert!(problem.contains(cause), "{problem:?} lacks {cause:?}");
    }
}

#[test]
fn a_tilde_is_the_home_directory_unless_data_is_stored_under_that_name() {
    let base = tempfile::tempdir().expect("a temporary directory");
    let base = base.path();
    let at_home = |path: &str| resolve(base, Path::new(path), Some(base.join("home")));
    assert_eq!(at_home("~/raft"), Ok(base.join("home/raft")));
    assert_eq!(at_home("a/~"), Ok(base.join("a/~")));
    assert!(at_home("~other/raft").is_err_and(|why| why.contains("~user")));
    assert!(at_home("$HOME/raft").is_err_and(|why| why.contains("not expanded")));
    assert!(resolve(base, Path::new("~/raft"), None).is_err_and(|why| why.contains("no home")));
    fs::create_dir_all(base.join("~/raft")).expect("a directory");
    assert_eq!(at_home("~/raft"), Ok(base.join("~/raft")));
}

#[test]
fn service_variables_are_ignored_but_mistakes_are_not() {
    let read = |variable: &str| {
        let (name, value) = variable.split_once('=').expect("NAME=value");
        ConfigOverrides::from_environment([(format!("RAFT_SERVER_{name}"), value.to_owned())]).ok()
    };
    for service in ["", "PEER_", "0_", "DATA_", "EU_WEST_"] {
        for variable in [
            "SERVICE_HOST=10.0.0.1",
            "SERVICE_PORT=7001",
            "SERVICE_PORT_CLIENT=7001",
            "PORT=tcp://10.0.0.1:7001",
            "PORT_7001_TCP=tcp://10.0.0.1:7001",
            "PORT_7001_TCP_ADDR=10.0.0.1",
            "PORT_7001_UDP_PROTO=udp",
            "NAME=/web/raft-server",
            "ENV_RAFT_SERVER_ID=3",
        ] {
            assert_eq!(read(&format!("{service}{variable}")), Some(ConfigOverrides::default()));
        }
    }
    for mistake in ["PORT=7001", "CLIENT_PORT=7001", "NAME=n1", "DATA_DIR=/data", "ID=n0"] {
        assert_eq!(read(mistake), None, "{mistake}");
    }
    for id in ["ID=2", "ID=n2", "ID=N2", "ID=\"2\"\r"] {
        assert_eq!(read(id).and_then(|it| it.id), Some(2), "{id}");
    }
}
