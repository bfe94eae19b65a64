//! Reads the JUnit reports of nextest and of Node's test runner.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::build;

/// One test that a runner reported.
#[derive(Debug, PartialEq)]
pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) seconds: f64,
    /// A skipped test has not passed.
    pub(crate) passed: bool,
}

/// Runs a test runner that writes `report`, and adds its tests to `cases`. Errors unless there are some, and all passed.
pub(crate) fn run(runner: &mut Command, report: &Path, cases: &mut Vec<Case>) -> Result<(), String> {
    let unusable = |error: &dyn std::error::Error| format!("{}: {error}", report.display());
    if report.exists() {
        fs::remove_file(report).map_err(|error| unusable(&error))?;
    }
    let status = build::run(runner);
    let text = match fs::read_to_string(report) {
        Ok(text) => text,
        Err(error) => return status.and(Err(unusable(&error))),
    };
    let reported = parse(&text).map_err(|error| unusable(&error))?;
    let verdict = match reported.iter().filter(|case| !case.passed).count() {
        0 if reported.is_empty() => Err("no test ran".to_owned()),
        0 => status,
        failed => Err(format!("{failed} of {} tests failed or were skipped", reported.len())),
    };
    cases.extend(reported);
    verdict
}

fn parse(text: &str) -> Result<Vec<Case>, roxmltree::Error> {
    // Node writes the control characters of names and messages as they are, which XML forbids.
    let text = text.replace(char::is_control, " ");
    let document = roxmltree::Document::parse(&text)?;
    let cases = document.descendants().filter(|node| node.has_tag_name("testcase")).map(|case| Case {
        name: case.attribute("name").unwrap_or_default().to_owned(),
        seconds: case.attribute("time").and_then(|time| time.parse().ok()).unwrap_or_default(),
        passed: !case
            .children()
            .any(|child| matches!(child.tag_name().name(), "failure" | "error" | "skipped")),
    });
    Ok(cases.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_fresh_report_of_passed_tests_passes() {
        let report = holdfast_tests::place::scratch().unwrap().join("junit-test.xml");
        let mut cases = Vec::new();
        let mut passes = |tests: &str, exit: &str| {
            let script = r#"echo "<testsuites>$1</testsuites>" >"$0"; exit $2"#;
            run(Command::new("sh").args(["-c", script]).arg(&report).args([tests, exit]), &report, &mut cases)
                .is_ok()
        };
        let long = r#"<testcase name="a &amp; b" time="1153.880"/>"#;
        assert!(!passes(long, "1"));
        assert!(!passes("", "0"));
        assert!(!passes("<testcase><skipped/></testcase>", "0"));
        assert!(!passes("<testcase><failure/></testcase>", "0"));
        assert!(passes(long, "0"));
        assert!(run(&mut Command::new("true"), &report, &mut cases).is_err());
        assert_eq!(cases.pop(), Some(Case { name: "a & b".to_owned(), seconds: 1153.88, passed: true }));
    }
}
