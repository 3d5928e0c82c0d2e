//! An HTTP handler that responds with the file that the path names, and traps if there is none.

use wasip2::http::types::{
    Fields, IncomingRequest, OutgoingBody, OutgoingResponse, ResponseOutparam,
};

struct Handler;

wasip2::http::proxy::export!(Handler);

impl wasip2::exports::http::incoming_handler::Guest for Handler {
    fn handle(request: IncomingRequest, out: ResponseOutparam) {
        let content = std::fs::read(request.path_with_query().unwrap()).unwrap();
        let response = OutgoingResponse::new(Fields::new());
        let body = response.body().unwrap();
        ResponseOutparam::set(out, Ok(response));
        for chunk in content.chunks(4096) {
            body.write().unwrap().blocking_write_and_flush(chunk).unwrap();
        }
        OutgoingBody::finish(body, None).unwrap();
    }
}
