//! The verdicts on the items of a batch, for TypeScript.

use alloc::string::String;

use holdfast_core::client::{SentPut, Verdict, judge_get, judge_put};
use holdfast_core::error::Code;
use wasm_bindgen::prelude::*;

use crate::{Core, fault};

#[wasm_bindgen]
impl Core {
    /// What the refusal of an item means: `final`, `again` or `doubtful`. The last three arguments are about a put.
    #[wasm_bindgen(js_name = judgeItem)]
    pub fn judge_item(
        &self,
        code: &str,
        is_put: bool,
        is_repeated: bool,
        is_retry: bool,
        took_ms: f64,
    ) -> String {
        let code = fault::code(code, &[0; 16]).unwrap_or(Code::Internal);
        let sent = SentPut { is_repeated, is_pinned: false, is_retry, took_ms: took_ms as u64 };
        String::from(
            match if is_put { judge_put(self.calls.router.policy(), &code, sent) } else { judge_get(&code) } {
                Verdict::Final => "final",
                Verdict::Again => "again",
                Verdict::Doubtful => "doubtful",
            },
        )
    }
}
