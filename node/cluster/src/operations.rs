//! Starts actions on the server, follows them, and cancels them.

use std::{
    collections::HashSet,
    sync::{Arc, Mutex, Once},
    time::Duration,
};

use bazel_remote_apis::{
    build::bazel::remote::execution::v2::{
        self as api, ActionResult, Digest, action_cache_client::ActionCacheClient,
        execution_client::ExecutionClient, execution_stage::Value as Stage,
    },
    google::longrunning::{
        CancelOperationRequest, Operation, operation, operations_client::OperationsClient,
    },
};
use exec::Watcher;
use prost::Message as _;
use tokio::time::{Instant, interval, sleep, timeout};
use tonic::{Code, Status, Streaming};

use crate::{
    lock,
    server::{Connection, SHA256, Server, check, timely},
};

/// The time without a worker after which the user is warned.
const QUEUE_WARNING: Duration = Duration::from_secs(60);

/// The time beyond its limit that an action may need for its transfers.
const TRANSFER_TIME: Duration = Duration::from_secs(600);

pub(crate) const TIMED_OUT: &str = "the action has reached the cluster's time limit";

const CANCEL_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Operations {
    server: Arc<Server>,
    unfinished: Mutex<HashSet<String>>,
    /// The last time at which any action had a worker. A long queue that moves is no fault.
    served: Mutex<Instant>,
    warning: Once,
}

impl Operations {
    pub(crate) fn new(server: Arc<Server>) -> Self {
        Self {
            server,
            unfinished: Mutex::default(),
            served: Instant::now().into(),
            warning: Once::new(),
        }
    }

    /// Some servers never look into their cache by themselves.
    pub(crate) async fn cached(&self, action: &Digest) -> Result<Option<ActionResult>, Status> {
        let request = api::GetActionResultRequest {
            instance_name: self.server.instance(),
            action_digest: Some(action.clone()),
            digest_function: SHA256,
            ..Default::default()
        };
        match timely(ActionCacheClient::new(self.server.connection()).get_action_result(request))
            .await
        {
            Ok(result) => Ok(Some(result.into_inner()).filter(|cached| cached.exit_code == 0)),
            Err(error) if matches!(error.code(), Code::NotFound | Code::Unimplemented) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Executes an action whose inputs the server has. `limit` excludes the time in the queue.
    pub(crate) async fn execute(
        &self,
        action: &Digest,
        limit: Duration,
        watcher: &dyn Watcher,
    ) -> Result<ActionResult, Status> {
        let started = Mutex::new(None);
        let on_stage = |stage| {
            let is_queued = matches!(stage, Stage::Queued | Stage::CacheCheck);
            let mut started = lock(&started);
            if started.is_none() != is_queued {
                *started = (!is_queued).then(Instant::now);
                watcher.place(if is_queued { "in the cluster's queue" } else { "on the cluster" });
            }
        };
        watcher.place("in the cluster's queue");
        tokio::select! {
            result = self.follow(action, on_stage) => result,
            error = self.deadline(&started, limit, watcher) => Err(error),
        }
    }

    /// Returns an error once the action has run or waited for too long. `started` is `None` while
    /// it is in the queue.
    async fn deadline(
        &self,
        started: &Mutex<Option<Instant>>,
        limit: Duration,
        watcher: &dyn Watcher,
    ) -> Status {
        let begun = Instant::now();
        let mut ticks = interval(Duration::from_secs(1));
        loop {
            ticks.tick().await;
            let mut served = lock(&self.served);
            let idle = begun.max(*served).elapsed();
            let unserved = || {
                format!(
                    "no worker has taken an action for {} s; check `executor.platform`",
                    idle.as_secs()
                )
            };
            match *lock(started) {
                Some(at) if at.elapsed() > limit.saturating_add(TRANSFER_TIME) => {
                    return Status::deadline_exceeded("a worker does not answer");
                }
                Some(_) => *served = Instant::now(),
                // This code prevents further attempts.
                None if idle.as_secs() > self.server.settings.queue_seconds.into() => {
                    return Status::out_of_range(unserved());
                }
                None if idle > QUEUE_WARNING => {
                    self.warning.call_once(|| watcher.warn(&unserved()))
                }
                None => {}
            }
        }
    }

    /// Starts an action, and reads its updates until it has ended.
    async fn follow(
        &self,
        action: &Digest,
        on_stage: impl Fn(Stage),
    ) -> Result<ActionResult, Status> {
        let request = api::ExecuteRequest {
            instance_name: self.server.instance(),
            action_digest: Some(action.clone()),
            digest_function: SHA256,
            ..Default::default()
        };
        let connection = self.server.connection_for_stream();
        let mut client = ExecutionClient::new(Connection::clone(&connection));
        let mut stream = client.execute(request).await?.into_inner();
        let mut name = None;
        loop {
            let update = match (stream.message().await, name.take()) {
                (Ok(Some(update)), _) => update,
                (Err(error), _) if !is_broken_stream(&error) => return Err(error),
                // Proxies close streams while the action continues.
                (_, Some(name)) => {
                    stream = Self::resume(&mut client, name).await?;
                    continue;
                }
                (end, None) => {
                    return Err(end.err().unwrap_or_else(|| {
                        Status::unavailable("the server has closed the stream")
                    }));
                }
            };
            if update.done {
                lock(&self.unfinished).remove(&update.name);
                *lock(&self.served) = Instant::now();
                return result(update);
            }
            lock(&self.unfinished).insert(update.name.clone());
            let metadata = update
                .metadata
                .and_then(|encoded| api::ExecuteOperationMetadata::decode(&encoded.value[..]).ok());
            on_stage(metadata.unwrap_or_default().stage());
            name = Some(update.name);
        }
    }

    async fn resume(
        client: &mut ExecutionClient<Connection>,
        name: String,
    ) -> Result<Streaming<Operation>, Status> {
        sleep(Duration::from_secs(1)).await;
        let stream = client.wait_execution(api::WaitExecutionRequest { name }).await;
        // Servers disagree about the code for a forgotten operation.
        stream
            .map(tonic::Response::into_inner)
            .map_err(|error| Status::unavailable(error.message()))
    }

    pub(crate) async fn cancel(&self) {
        let client = OperationsClient::new(self.server.connection());
        let names = std::mem::take(&mut *lock(&self.unfinished));
        let calls = names.into_iter().map(|name| async {
            client.clone().cancel_operation(CancelOperationRequest { name }).await
        });
        // Servers without this call drop the actions that no client waits for, or finish them.
        let _ = timeout(CANCEL_TIMEOUT, futures::future::join_all(calls)).await;
    }
}

fn is_broken_stream(error: &Status) -> bool {
    matches!(
        error.code(),
        Code::Unavailable | Code::Cancelled | Code::Unknown | Code::DeadlineExceeded
    ) || std::error::Error::source(error).is_some()
}

fn result(operation: Operation) -> Result<ActionResult, Status> {
    let response = match operation.result {
        Some(operation::Result::Response(encoded)) => {
            api::ExecuteResponse::decode(&encoded.value[..]).unwrap_or_default()
        }
        Some(operation::Result::Error(status)) => {
            api::ExecuteResponse { status: Some(status), ..Default::default() }
        }
        None => Default::default(),
    };
    // Another attempt would take just as long.
    check(response.status).map_err(|error| match error.code() {
        Code::DeadlineExceeded => Status::out_of_range(TIMED_OUT),
        _ => error,
    })?;
    response.result.ok_or_else(|| Status::data_loss("the server has sent no result"))
}

#[cfg(test)]
mod tests {
    use bazel_remote_apis::google::{protobuf::Any, rpc};

    use super::*;
    use crate::server::requested_pause;

    fn failure(code: Code, details: Vec<Any>) -> Status {
        let status = rpc::Status { code: code.into(), message: String::new(), details };
        result(Operation { result: Some(operation::Result::Error(status)), ..Default::default() })
            .unwrap_err()
    }

    #[test]
    fn timeout_is_final_and_a_pause_is_understood() {
        assert_eq!(failure(Code::DeadlineExceeded, vec![]).code(), Code::OutOfRange);
        let info = Any { type_url: "types/google.rpc.RetryInfo".into(), value: vec![10, 2, 8, 3] };
        assert_eq!(
            requested_pause(&failure(Code::ResourceExhausted, vec![info])),
            Some(Duration::from_secs(3))
        );
    }
}
