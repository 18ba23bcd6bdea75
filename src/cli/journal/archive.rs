//! `log dump` and `log verify` for a backup directory: its entries, and what can be restored.

use std::io::Write;
use std::path::Path;

use serde::Serialize;

use super::authors::Authors;
use super::search::{Log, Printer};
use crate::cli::exit::{DAMAGED, Failure, OK};
use crate::cli::{files, output};
use crate::config::times::format_unix_ms;
use crate::storage::archive::{Catalog, Position, Range};

/// The last line of `--json`.
#[derive(Serialize)]
struct Summary<'a> {
    restorable: Vec<Restorable<'a>>,
    gaps: Vec<Gap<'a>>,
    damaged: Vec<&'a String>,
}

#[derive(Serialize)]
struct Restorable<'a> {
    cluster: &'a str,
    first_index: u64,
    first_time: String,
    last_index: u64,
    last_time: String,
    backup: Option<String>,
}

#[derive(Serialize)]
struct Gap<'a> {
    cluster: &'a str,
    first_index: u64,
    last_index: u64,
}

/// Without a printer, this is `log verify`.
pub fn run(
    directory: &Path,
    printer: Option<Printer>,
    is_json: bool,
    output: &mut impl Write,
) -> Result<i32, Failure> {
    let mut catalog = files::read_catalog(directory)?;
    let has_headings = catalog.histories.len() > 1 && !is_json;
    for history in &mut catalog.histories {
        let Some(printer) = &printer else {
            history.verify();
            continue;
        };
        let cluster = history.cluster_id.clone();
        let end = history.end;
        if has_headings {
            writeln!(output, "the log of cluster {cluster} that ends at {end}:")?;
        }
        let authors = Authors::in_backups(history.bases.iter().map(|base| &base.path));
        let log = Log { cluster: &cluster, end, committed: end.index(), authors };
        history
            .read_all(&mut |entry, position, _| printer.print(&log, &entry, position, output))?;
    }
    let summary = summarize(&catalog);
    if is_json {
        output::write_json(&summary, output)?;
    } else {
        summary.damaged.iter().try_for_each(|problem| writeln!(output, "{problem}"))?;
        for history in &catalog.histories {
            for gap in history.gaps() {
                writeln!(output, "cluster {}: {gap}", history.cluster_id)?;
            }
            history.describe().iter().try_for_each(|line| writeln!(output, "{line}"))?;
        }
    }
    output.flush()?;
    let is_intact = summary.damaged.is_empty() && (printer.is_some() || summary.gaps.is_empty());
    Ok(if is_intact { OK } else { DAMAGED })
}

fn summarize(catalog: &Catalog) -> Summary<'_> {
    let damaged = catalog.problems().collect();
    let mut summary = Summary { restorable: Vec::new(), gaps: Vec::new(), damaged };
    let time = |position: Position| format_unix_ms(position.unix_ms());
    for history in &catalog.histories {
        let cluster = &history.cluster_id;
        for Range { first, last, base } in history.ranges() {
            summary.restorable.push(Restorable {
                cluster,
                first_index: first.index().0,
                first_time: time(first),
                last_index: last.index().0,
                last_time: time(last),
                backup: base.map(|path| path.display().to_string()),
            });
        }
        for gap in history.gaps() {
            summary.gaps.push(Gap { cluster, first_index: gap.first.0, last_index: gap.last.0 });
        }
    }
    summary
}
