//! The crate's build script. It sets `cfg(unoptimized)`, and turns `RAFT_TEST_FULL=1` into
//! `cfg(full_tests)`, so that the heavy tests are listed as ignored without it.
//!
//! With the `lab` feature, it copies the modules that have mutants to `OUT_DIR`, weaves the mutants
//! into the copies, and writes `woven_modules.rs`, which `lib.rs` includes instead.

#[cfg(feature = "lab")]
mod mutants;
#[cfg(feature = "lab")]
mod record;
#[cfg(feature = "lab")]
mod tokens;
#[cfg(feature = "lab")]
mod weave;

use std::env;

fn main() {
    // Results that all servers must agree on depend on the size of a pointer.
    let is_64_bit = env::var("CARGO_CFG_TARGET_POINTER_WIDTH").is_ok_and(|bits| bits == "64");
    if !is_64_bit || env::var_os("CARGO_CFG_UNIX").is_none() {
        println!("cargo::error=Raft Server needs a 64-bit Linux or macOS; on Windows, use WSL.");
    }
    println!("cargo::rerun-if-env-changed=RAFT_TEST_FULL");
    for (name, value, cfg) in
        [("OPT_LEVEL", "0", "unoptimized"), ("RAFT_TEST_FULL", "1", "full_tests")]
    {
        if env::var(name).is_ok_and(|it| it == value) {
            println!("cargo::rustc-cfg={cfg}");
        }
    }
    #[cfg(feature = "lab")]
    weave_mutants().expect("copy the source to OUT_DIR");
}

#[cfg(feature = "lab")]
fn weave_mutants() -> std::io::Result<()> {
    use std::{fs, path::PathBuf};

    let out_dir = PathBuf::from(env::var_os("OUT_DIR").expect("Cargo sets OUT_DIR"));
    if out_dir.join("src").exists() {
        fs::remove_dir_all(out_dir.join("src"))?;
    }
    let mut declarations = String::new();
    for module in weave::MODULES {
        let directory = format!("src/{module}");
        println!("cargo::rerun-if-changed={directory}");
        copy_directory(directory.as_ref(), &out_dir.join(&directory))?;
        // Mutated code has unused variables and dead branches. The plain build lints the originals.
        let root = out_dir.join(directory).join("mod.rs");
        let visibility = if module == "raft" { "pub" } else { "" };
        declarations += &format!(
            "#[allow(warnings, clippy::all)] #[path = {root:?}] {visibility} mod {module};\n"
        );
    }
    match weave::weave_all(&mutants::all(), |file| fs::read_to_string(file).ok()) {
        Ok(woven) => {
            woven.iter().try_for_each(|(file, text)| fs::write(out_dir.join(file), text))?
        }
        Err(errors) => errors.iter().for_each(|error| println!("cargo::error=mutant {error}")),
    }
    fs::write(out_dir.join("woven_modules.rs"), declarations)
}

#[cfg(feature = "lab")]
fn copy_directory(from: &std::path::Path, to: &std::path::Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_directory(&entry.path(), &target)?;
        } else {
            // Unlike `fs::copy`, this leaves the copy writable if the source is read-only.
            std::fs::write(target, std::fs::read(entry.path())?)?;
        }
    }
    Ok(())
}
