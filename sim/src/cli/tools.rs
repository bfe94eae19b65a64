//! Small commands for work on the simulator itself.

use std::path::Path;
use std::time::Instant;

use super::{Done, write};
use crate::checks::{bench_history, check, differential};
use crate::reach::Reach;
use crate::report::{example, render};

pub(super) fn checker_speed(histories: u64) -> Done {
    const RUNS: usize = 9;
    for n in [1_000, 10_000, 100_000, 1_000_000] {
        let ops = bench_history(n);
        let mut took_ms: Vec<f64> = (0..RUNS)
            .map(|_| {
                let began = Instant::now();
                check(&ops).expect("the history was made from a register");
                began.elapsed().as_secs_f64() * 1e3
            })
            .collect();
        took_ms.sort_by(f64::total_cmp);
        say!("{n:>9} operations on one key: median {:.2} ms, best {:.2} ms", took_ms[RUNS / 2], took_ms[0]);
    }
    let began = Instant::now();
    let compared = differential(0, histories)?;
    say!(
        "{histories} small histories against the search: {:.1} s, {compared:?}",
        began.elapsed().as_secs_f64()
    );
    Ok(true)
}

pub(super) fn sample_reports(folder: &Path) -> Done {
    let records = [
        ("stale-read", example::stale_read()),
        ("crowd", example::crowd(1_000, 5_000)),
        ("hostile", example::hostile()),
        ("passed", example::passed()),
    ];
    for (name, record) in records {
        let page = render(&record);
        let path = folder.join(name).with_extension("html");
        write(&path, &page)?;
        say!("{}: {} bytes", path.display(), page.len());
    }
    Ok(true)
}

pub(super) fn reach(file: &Path) -> Done {
    let lines =
        std::fs::read_to_string(file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    let mut reach = Reach::new();
    reach.note_lines(&lines);
    say!("{reach}");
    Ok(true)
}
