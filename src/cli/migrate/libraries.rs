//! Copies function libraries, after the keys. A library that only the target has is left alone.

use super::passes::Policy;
use super::report::{Remark, Report};
use super::server::Target;
use crate::cli::exit::Failure;
use crate::kv::library_name;

/// The code of each library, or why they could not be read.
pub type Libraries = Result<Vec<Vec<u8>>, String>;

/// Loads the libraries that the target lacks, and reports those that still differ afterwards.
pub fn copy(
    wanted: Libraries,
    target: &mut Target,
    policy: Policy,
    report: &mut Report,
) -> Result<(), Failure> {
    let wanted = match wanted {
        Ok(wanted) if wanted.is_empty() => return Ok(()),
        Ok(wanted) => wanted,
        Err(why) => return report.not_copied.push(&Remark::new(&format!("the libraries: {why}"))),
    };
    let present = target.libraries()?.unwrap_or_default();
    let mut problems = Vec::new();
    for code in &wanted {
        let name = library_name(code).ok();
        let is_taken = name.is_some() && present.iter().any(|it| library_name(it).ok() == name);
        problems.push(match is_taken {
            _ if present.contains(code) => None,
            true if !policy.replace => {
                Some(format!("{} has it with other code; --replace overwrites it", target.name()))
            }
            _ if policy.dry_run => Some(format!("{} lacks this code", target.name())),
            _ => target.load_library(code, is_taken)?,
        });
    }
    let present = target.libraries()?;
    for (code, problem) in wanted.iter().zip(problems) {
        let problem = match &present {
            Ok(present) if present.contains(code) => {
                report.libraries += 1;
                continue;
            }
            Ok(_) => problem.unwrap_or("another client has changed it during this run".into()),
            Err(why) => problem.unwrap_or_else(|| format!("it cannot be read back: {why}")),
        };
        let name = library_name(code).unwrap_or_else(|_| "without a valid name".into());
        let text = format!("the library {}: {problem}", name.escape_ascii());
        report.not_copied.push(&Remark::new(&text))?;
    }
    Ok(())
}
