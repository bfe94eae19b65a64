//! The oracles excuse only what the manual allows.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::everything_is_drawn::variants_of;

/// Each excuse has one row, whose last cell is a link whose text stands on the linked page.
#[test]
fn every_excuse_quotes_the_manual() {
    let manual = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
    let excuses = fs::read_to_string(manual.join("simulation-excuses.md")).unwrap();
    let table =
        excuses.lines().skip_while(|line| *line != "| Excuse | Allows | Only for | Allowed by |").skip(2);
    let rows = Vec::from_iter(table.take_while(|line| !line.is_empty()));
    let named =
        BTreeSet::from_iter(rows.iter().map(|row| format!("Excuse::{}", row.split('`').nth(1).unwrap())));
    assert_eq!(named, variants_of("sim/src/excuses.rs", "Excuse"));
    for row in rows {
        let (quotation, target) =
            row.rsplit_once("| [\"").and_then(|(_, link)| link.split_once("\"](")).expect(row);
        let page = target.split(['#', ')']).next().unwrap();
        assert_ne!(page, "simulation-excuses.md");
        assert!(plain_text(&fs::read_to_string(manual.join(page)).unwrap()).contains(quotation), "{row}");
    }
}

/// Markdown on one line, without emphasis and the targets of links.
fn plain_text(markdown: &str) -> String {
    let mut parts = markdown.split("](");
    let mut text = parts.next().unwrap().to_owned();
    text.extend(parts.map(|part| part.split_once(')').unwrap().1));
    Vec::from_iter(text.split_whitespace()).join(" ").replace(['[', '*'], "")
}
