//! Answers conditional requests, and those for a part of a file (RFC 9110 §13 and §14).

use std::{
    io,
    ops::{Bound, Range},
    sync::Arc,
};

use axum::{
    body::Body,
    http::{HeaderMap, StatusCode},
    response::Response,
};
use headers::{
    AcceptRanges, ContentLength, ContentRange, ETag, HeaderMapExt as _, IfMatch, IfNoneMatch,
    IfRange,
};
use node::mirror::serve::Content;
use tokio::task;

/// Maximum size of the pieces in which a file is read, in bytes. A stalled client holds one.
const PIECE_BYTES_MAX: u64 = 128 << 10;

/// The part of a file that a request asks for.
#[derive(Debug, PartialEq)]
enum Wanted {
    Whole,
    Part(Range<u64>),
    /// The part begins after the end of the file.
    Beyond,
}

/// Returns the response with a file. Reads a small one at once, so this function blocks.
pub(super) fn respond(content: Arc<Content>, request: &HeaderMap) -> Result<Response, StatusCode> {
    let tag: ETag = content.tag.parse().expect("a tag has quotes around letters and digits");
    if request.typed_get::<IfMatch>().is_some_and(|tags| !tags.precondition_passes(&tag)) {
        return Err(StatusCode::PRECONDITION_FAILED);
    }

    let mut response = Response::default();
    response.headers_mut().typed_insert(tag.clone());
    if request.typed_get::<IfNoneMatch>().is_some_and(|tags| !tags.precondition_passes(&tag)) {
        // The router would otherwise add a length of 0, which Squid copies into its stored answer.
        response.headers_mut().typed_insert(ContentLength(content.len));
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        return Ok(response);
    }

    let part = match wanted(request, &tag, content.len) {
        Wanted::Whole => 0..content.len,
        Wanted::Part(part) => {
            let range =
                ContentRange::bytes(part.clone(), content.len).expect("the part has a byte");
            response.headers_mut().typed_insert(range);
            *response.status_mut() = StatusCode::PARTIAL_CONTENT;
            part
        }
        Wanted::Beyond => {
            response.headers_mut().typed_insert(ContentRange::unsatisfied_bytes(content.len));
            *response.status_mut() = StatusCode::RANGE_NOT_SATISFIABLE;
            0..0
        }
    };

    response.headers_mut().typed_insert(AcceptRanges::bytes());
    response.headers_mut().typed_insert(ContentLength(part.end - part.start));
    *response.body_mut() = body(content, part).map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?;
    Ok(response)
}

/// A server may ignore a range, and this one does so if there are several, or if one is malformed.
fn wanted(request: &HeaderMap, tag: &ETag, len: u64) -> Wanted {
    let has_changed =
        request.typed_get::<IfRange>().is_some_and(|old| old.is_modified(Some(tag), None));
    let Some(ranges) = request.typed_get::<headers::Range>().filter(|_| !has_changed) else {
        return Wanted::Whole;
    };

    let ranges = Vec::from_iter(ranges.satisfiable_ranges(len).take(2));
    let [(Bound::Included(start), end)] = ranges[..] else { return Wanted::Whole };
    match end {
        Bound::Included(last) if last < start => Wanted::Whole,
        _ if start >= len => Wanted::Beyond,
        Bound::Included(last) => Wanted::Part(start..len.min(last.saturating_add(1))),
        Bound::Excluded(_) | Bound::Unbounded => Wanted::Part(start..len),
    }
}

/// Returns a body that reads the next piece whenever the client is ready for it.
fn body(content: Arc<Content>, part: Range<u64>) -> io::Result<Body> {
    if part.end - part.start <= PIECE_BYTES_MAX {
        return Ok(content.read(part)?.into());
    }

    let starts = futures::stream::iter(part.clone().step_by(PIECE_BYTES_MAX as usize));
    Ok(Body::from_stream(futures::StreamExt::then(starts, move |start| {
        let content = content.clone();
        let piece = start..part.end.min(start + PIECE_BYTES_MAX);
        async { task::spawn_blocking(move || content.read(piece)).await? }
    })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_range_has_its_part() {
        use Wanted::{Beyond, Part, Whole};

        for (range, expected) in [
            ("bytes=0-", Part(0..10)),
            ("bytes=3-4", Part(3..5)),
            ("bytes=9-18446744073709551615", Part(9..10)),
            ("bytes=-4", Part(6..10)),
            ("bytes=10-", Beyond),
            ("bytes=4-3", Whole),
            ("bytes=0-1,4-5", Whole),
            ("lines=1-2", Whole),
        ] {
            let request =
                HeaderMap::from_iter([(axum::http::header::RANGE, range.parse().unwrap())]);
            assert_eq!(wanted(&request, &"\"a\"".parse().unwrap(), 10), expected, "{range}");
        }
    }
}
