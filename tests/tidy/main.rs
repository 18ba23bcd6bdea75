//! Rules about the repository that a test can check: structure, purity and documentation.
//! They are static checks, which `cargo test --test tidy` runs, and plain `cargo test` does not.

mod advice;
mod assets;
mod cycles;
mod features;
mod figure_2;
mod layers;
mod layout;
mod manual;
mod purity;
mod scenarios;
mod settings;
mod source;
mod versions;
