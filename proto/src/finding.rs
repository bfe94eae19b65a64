//! Constructors for the findings of `holdfast doctor`.

use crate::v1::Finding;

impl Finding {
    /// A problem that can wait for working hours.
    pub fn warning(code: &str, problem: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            code: code.to_owned(),
            severity: "warning".to_owned(),
            problem: problem.into(),
            remedy: remedy.into(),
        }
    }

    /// A problem that fails requests or exposes data, or is about to.
    pub fn critical(code: &str, problem: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { severity: "critical".to_owned(), ..Self::warning(code, problem, remedy) }
    }
}
