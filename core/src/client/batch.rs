//! What the refusal of one item of a batch means. An [`Operation`](super::Operation) sees only the batch as a whole.

use super::Policy;
use crate::error::Code;

/// What a client does about a refused item.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// The refusal is the call's result.
    Final,
    /// Nothing happened: send it by itself.
    Again,
    /// It may have happened: send it by itself, as a retry under the same op id.
    Doubtful,
}

/// How a put was sent.
#[derive(Clone, Copy, Debug, Default)]
pub struct SentPut {
    /// Another request of this client with the same op id may have taken effect.
    pub is_repeated: bool,
    /// The caller gave the op id, and may have sent it before.
    pub is_pinned: bool,
    /// The answered request was marked as a retry.
    pub is_retry: bool,
    /// From the request to its answer.
    pub took_ms: u64,
}

/// Judges a refused get.
pub fn judge_get(code: &Code) -> Verdict {
    match code {
        Code::Invalid | Code::Range(_) | Code::NotFound => Verdict::Final,
        Code::Unauthenticated | Code::Forbidden | Code::QuotaExceeded => Verdict::Final,
        // Too large for what was left of the answer, or transient.
        _ => Verdict::Again,
    }
}

/// Judges a refused put.
pub fn judge_put(policy: &Policy, code: &Code, sent: SentPut) -> Verdict {
    match code {
        // Every node gives these for every attempt.
        Code::Invalid | Code::Range(_) => Verdict::Final,
        _ if sent.is_repeated || policy.leaves_open(code, sent.is_retry, sent.took_ms) => Verdict::Doubtful,
        // These fence no earlier attempt.
        Code::Unauthenticated | Code::Forbidden if sent.is_pinned => Verdict::Doubtful,
        Code::ConditionFailed(_) | Code::TooLarge(_) | Code::DiskFull | Code::QuotaExceeded => Verdict::Final,
        Code::Unauthenticated | Code::Forbidden => Verdict::Final,
        _ => Verdict::Again,
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Again, Doubtful, Final};
    use super::*;
    use crate::client::COPIES_MS_MAX;
    use crate::ids::OpId;

    #[test]
    fn only_a_refusal_that_holds_for_every_attempt_is_final() {
        let once = SentPut::default();
        let (repeated, pinned) = (SentPut { is_repeated: true, ..once }, SentPut { is_pinned: true, ..once });
        let (retry, late) =
            (SentPut { is_retry: true, ..once }, SentPut { took_ms: COPIES_MS_MAX + 1, ..once });
        for (code, sent, verdicts) in [
            (Code::Invalid, repeated, [Final, Final]),
            (Code::ConditionFailed(None), once, [Final, Final]),
            (Code::ConditionFailed(None), pinned, [Final, Final]),
            (Code::ConditionFailed(None), repeated, [Doubtful, Doubtful]),
            (Code::ConditionFailed(None), late, [Final, Doubtful]),
            (Code::TooLarge(1), once, [Final, Final]),
            (Code::DiskFull, once, [Final, Final]),
            (Code::Forbidden, once, [Final, Final]),
            (Code::Forbidden, pinned, [Doubtful, Doubtful]),
            (Code::Unavailable, once, [Again, Again]),
            (Code::Timeout, once, [Doubtful, Doubtful]),
            (Code::Overloaded, once, [Again, Doubtful]),
            (Code::StaleOpId(OpId(1)), once, [Again, Again]),
            (Code::StaleOpId(OpId(1)), retry, [Again, Doubtful]),
        ] {
            let doubled = Policy { is_doubled: true, ..Policy::NEAR };
            assert_eq!(
                [Policy::NEAR, doubled].map(|policy| judge_put(&policy, &code, sent)),
                verdicts,
                "{code:?} {sent:?}"
            );
        }
        assert_eq!(
            [Code::NotFound, Code::QuotaExceeded, Code::TooLarge(1), Code::Timeout].each_ref().map(judge_get),
            [Final, Final, Again, Again]
        );
    }
}
