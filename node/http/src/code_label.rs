//! The `code` label of the request metrics.

use http::Response;
use tonic::Status;
use tonic::body::Body;

/// A short, fixed list of labels: gRPC's code names, or HTTP statuses.
pub fn code_label(response: &Response<Body>) -> &'static str {
    const GRPC: [&str; 17] = [
        "OK",
        "CANCELLED",
        "UNKNOWN",
        "INVALID_ARGUMENT",
        "DEADLINE_EXCEEDED",
        "NOT_FOUND",
        "ALREADY_EXISTS",
        "PERMISSION_DENIED",
        "RESOURCE_EXHAUSTED",
        "FAILED_PRECONDITION",
        "ABORTED",
        "OUT_OF_RANGE",
        "UNIMPLEMENTED",
        "INTERNAL",
        "UNAVAILABLE",
        "DATA_LOSS",
        "UNAUTHENTICATED",
    ];
    if let Some(code) = response.headers().get(Status::GRPC_STATUS) {
        let number = code.to_str().ok().and_then(|text| text.parse::<usize>().ok());
        return number.and_then(|number| GRPC.get(number).copied()).unwrap_or("UNKNOWN");
    }
    match response.status().as_u16() {
        200..=399 => "OK",
        400 => "400",
        401 => "401",
        403 => "403",
        404 => "404",
        405 => "405",
        409 => "409",
        412 => "412",
        413 => "413",
        415 => "415",
        416 => "416",
        429 => "429",
        500 => "500",
        502 => "502",
        503 => "503",
        504 => "504",
        507 => "507",
        402..=499 => "4xx",
        _ => "5xx",
    }
}
