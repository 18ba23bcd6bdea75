//! The forms of certificate files, and their replacement while a server runs.

use std::os::unix::fs::symlink;

use super::*;

#[test]
fn a_certificate_and_its_key_may_share_a_file() {
    let site = Site::new();
    let Issued { certificate, key } = site.issue("c", 1, days(1));
    for both in [format!("{key}{certificate}"), format!("{}{key}", certificate.trim())] {
        site.write("cert", &both);
        site.write("key", &both);
        site.load(1).expect("each is found beside the other");
    }
}

#[test]
fn an_unusable_file_is_refused_with_its_cause() {
    let site = Site::new();
    let issued = site.issue("c", 1, days(1));
    let ca = &site.authority.own().certificate;
    let Issued { certificate, key } = &issued;
    let ca_der = pem::certificates(&site.path("ca")).expect("it is PEM");
    let appended_utf16 = ca.encode_utf16().flat_map(u16::to_le_bytes);
    let commented: String = ca.lines().map(|line| format!("# {line}\n")).collect();
    for (file, contents, cause) in [
        ("cert", format!("{ca}{certificate}").into_bytes(), "out of order"),
        ("cert", key.clone().into_bytes(), "no certificate in PEM form"),
        ("cert", certificate.replace("-----", "—–").into_bytes(), "starts with -----BEGIN"),
        ("cert", certificate.replace('\n', " ").into_bytes(), "line breaks"),
        ("key", certificate.clone().into_bytes(), "no private key in PEM form"),
        ("key", key.replace("PRIVATE", "ENCRYPTED PRIVATE").into_bytes(), "passphrase"),
        ("key", key.as_bytes()[..100].to_vec(), "cut off"),
        ("ca", ca_der[0].to_vec(), "`openssl x509 -inform der`"),
        ("ca", ca.bytes().chain(appended_utf16).collect(), "another encoding"),
        ("ca", commented.into_bytes(), "no certificate"),
    ] {
        site.install(&issued);
        site.write("ca", ca);
        site.write(file, contents);
        let error = site.load(1).expect_err(cause);
        assert!(error.contains(cause) && error.contains(&format!("/{file}: ")), "{cause}: {error}");
    }
}

#[test]
fn changed_files_are_loaded_when_they_have_stopped_changing_and_belong_together() {
    let site = Site::new();
    let credentials = Arc::new(site.server(1));
    let mut watch = RenewalWatch::new(Arc::clone(&credentials));
    let mut polls = || [(); 3].map(|()| watch.poll().map(|result| result.is_ok()));
    assert_eq!(polls(), [None; 3]);
    let old = credentials.certificate();
    let new = site.issue("c", 1, days(9));
    for part in [&new.certificate[..200], &new.certificate] {
        site.write("cert", part);
        assert_eq!(polls(), [None, Some(false), None]);
        assert_eq!(credentials.certificate(), old);
    }
    // In a new file, because the length is the same and the clock may not have ticked.
    site.write("key.new", &new.key);
    fs::rename(site.path("key.new"), site.path("key")).expect("the directory is writable");
    assert_eq!(polls(), [None, Some(true), None]);
    assert!(credentials.certificate().not_after > old.not_after);
}

#[test]
fn a_swap_of_the_directory_behind_links_is_noticed_and_a_failed_load_is_retried() {
    let site = Site::new();
    // How the kubelet updates a volume.
    let publish = |version: &str, issued: Issued| {
        fs::create_dir(site.path(version)).expect("the directory is writable");
        site.write(&format!("{version}/cert"), issued.certificate);
        site.write(&format!("{version}/key"), issued.key);
        symlink(version, site.path("..data_tmp")).expect("the directory is writable");
        fs::rename(site.path("..data_tmp"), site.path("..data")).expect("it is writable");
    };
    publish("..1", site.issue("c", 1, days(1)));
    for name in ["cert", "key"] {
        symlink(format!("..data/{name}"), site.path(name)).expect("the directory is writable");
    }
    let credentials = Arc::new(site.load(1).expect("the files belong together"));
    let old = credentials.certificate();
    let mut watch = RenewalWatch::new(credentials.clone());

    let valid_from = SystemTime::now() + Duration::from_secs(2);
    publish("..2", site.issue("c", 1, valid_from..days(9).end));
    while !matches!(watch.poll(), Some(Ok(()))) {
        assert!(SystemTime::now() < valid_from + Duration::from_secs(30), "it is never loaded");
        std::thread::sleep(Duration::from_millis(50));
    }
    assert!(credentials.certificate().not_after > old.not_after);
}
