//! Implements [`Supplier`] as a released program does.

use std::sync::{Arc, Mutex};

use futures::{FutureExt as _, future::BoxFuture};
use node::supplier::{Downloaded, Progress, Supplier, Suppliers, UpdateError};
use protocol::{id::NarHash, output::Output};

struct Immediate;

impl Supplier for Immediate {
    fn statements(&self) -> BoxFuture<'_, Result<bool, UpdateError>> {
        Box::pin(async { Ok(true) })
    }

    fn archive<'s>(&'s self, archive: Output, progress: Progress<'s>) -> BoxFuture<'s, Downloaded> {
        progress(archive.size);
        Box::pin(async { Ok(Ok(())) })
    }
}

#[test]
fn own_supplier_reports_its_progress() {
    let suppliers = Suppliers(vec![Arc::new(Immediate)]);
    let received = Mutex::new((0, 0));
    let progress = |bytes, total| *received.lock().unwrap() = (bytes, total);

    let wanted = [(NarHash::from_bytes([1; 32]), 7)].into();
    suppliers.download(&wanted, progress).now_or_never().unwrap().unwrap();
    assert_eq!(*received.lock().unwrap(), (7, 7));
}
