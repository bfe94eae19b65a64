//! Calls that are about no key, and so go to any node.

/// One RPC of a generated client, retried as a read is: it must be idempotent. `$work_ms`: how long a node may be silent.
macro_rules! call {
    ($client:expr, $service:ident, $rpc:ident, $message:expr, $work_ms:expr) => {
        $crate::keyless::call!($client, $service, $rpc, $message, $work_ms, None)
    };
    ($client:expr, $service:ident, $rpc:ident, $message:expr, $work_ms:expr, $timeout:expr) => {{
        use $crate::drive::{Attempt, Call, drive};
        let message = $message;
        let send = move |attempt: Attempt| {
            let request = attempt.request(Clone::clone(&message));
            async move {
                match $service::new(attempt.node.channel)
                    .max_decoding_message_size($crate::client::ANSWER_BYTES_MAX)
                    .$rpc(request)
                    .await
                {
                    Ok(answer) => {
                        $crate::wire::answered(holdfast_core::client::Answer::Ok, answer.into_inner())
                    }
                    Err(status) => $crate::wire::failed(&status),
                }
            }
        };
        let call = Call { work_ms: $work_ms, ..Call::read(None, $client.timeout_or($timeout)) };
        drive($client, call, send).await.result
    }};
}

pub(crate) use call;
