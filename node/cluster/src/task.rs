//! Runs `assize worker remote` as one action of the Remote Execution API.

use std::{collections::BTreeMap, time::Duration};

use bazel_remote_apis::{
    build::bazel::remote::execution::v2::{self as api, ActionResult, Digest},
    google::protobuf,
};
use exec::{
    Watcher,
    remote::{self, Report, Task},
};
use prost::Message as _;
use tonic::Status;

use crate::{Cluster, blobs::Blob};

const RUNNER: &str = "assize";

/// Maximum size of a report, in bytes.
const REPORT_BYTES_MAX: u64 = 1 << 20;

pub(crate) struct Request {
    pub(crate) task: Task,
    pub(crate) files: BTreeMap<String, Blob>,
    pub(crate) outputs: Vec<String>,
    /// Servers ignore requests to skip their cache, so only another input avoids a useless entry.
    pub(crate) salt: String,
    pub(crate) seconds: u64,
}

/// Returns the digest of the output file at `path`.
pub(crate) fn output<'r>(result: &'r ActionResult, path: &str) -> Result<&'r Digest, Status> {
    let file = result.output_files.iter().find(|file| file.path == path);
    file.and_then(|file| file.digest.as_ref())
        .ok_or_else(|| Status::data_loss(format!("the result lacks `{path}`")))
}

impl Cluster {
    /// Takes the result of a task from the server's cache, or else executes the task.
    pub(crate) async fn perform(
        &self,
        request: Request,
        watcher: &dyn Watcher,
    ) -> Result<(Report, ActionResult), Status> {
        let Request { task, mut files, mut outputs, salt, seconds } = request;
        files.insert(RUNNER.into(), self.file(self.runner.clone()).await?);
        files.insert(
            remote::TASK.into(),
            Blob::bytes(serde_json::to_vec(&task).map_err(std::io::Error::from)?),
        );
        files.insert("salt".into(), Blob::bytes(format!("{} {salt}", self.results.salt).into()));
        outputs.push(remote::REPORT.into());
        outputs.sort();
        let (action, blobs) = self.action(files, outputs);
        let result = if let Some(result) = self.operations.cached(&action).await? {
            watcher.place("in the cluster's cache");
            result
        } else {
            self.blobs.upload(&blobs).await?;
            let result =
                self.operations.execute(&action, Duration::from_secs(seconds), watcher).await?;
            match result.execution_metadata.as_ref().filter(|metadata| !metadata.worker.is_empty())
            {
                Some(metadata) => {
                    watcher.place(&format!("on the cluster ({:.40})", metadata.worker))
                }
                None => watcher.place("on the cluster"),
            }
            result
        };
        Ok((self.report(&result).await?, result))
    }

    /// Returns the digest of the action, and all blobs that it needs.
    #[expect(deprecated, reason = "servers before version 2.2 of the API read the older fields")]
    fn action(&self, files: BTreeMap<String, Blob>, outputs: Vec<String>) -> (Digest, Vec<Blob>) {
        let settings = self.settings();
        let node = |(name, blob): (&String, &Blob)| api::FileNode {
            name: name.clone(),
            digest: Some(blob.digest.clone()),
            is_executable: name == RUNNER,
            ..Default::default()
        };
        let root = api::Directory { files: files.iter().map(node).collect(), ..Default::default() };
        let property = |(name, value)| api::platform::Property { name, value };
        let platform = Some(api::Platform {
            properties: settings.platform.clone().into_iter().map(property).collect(),
        });
        let command = api::Command {
            arguments: vec![format!("./{RUNNER}"), "worker".into(), "remote".into()],
            output_files: outputs.clone(),
            output_paths: outputs,
            platform: platform.clone(),
            ..Default::default()
        };
        let [root, command] = [root.encode_to_vec(), command.encode_to_vec()].map(Blob::bytes);
        let action = api::Action {
            command_digest: Some(command.digest.clone()),
            input_root_digest: Some(root.digest.clone()),
            timeout: settings
                .timeout_seconds
                .map(|seconds| protobuf::Duration { seconds: seconds.into(), nanos: 0 }),
            platform,
            ..Default::default()
        };
        let action = Blob::bytes(action.encode_to_vec());
        (action.digest.clone(), files.into_values().chain([root, command, action]).collect())
    }

    async fn report(&self, result: &ActionResult) -> Result<Report, Status> {
        let report = match output(result, remote::REPORT) {
            Ok(digest) => {
                serde_json::from_slice(&self.blobs.read(digest, REPORT_BYTES_MAX).await?).ok()
            }
            Err(_) => None,
        };
        let reason = match (report, &result.stderr_digest) {
            (Some(Report::Broken(reason)), _) => reason.into(),
            (Some(report), _) => return Ok(report),
            (None, Some(digest)) => {
                self.blobs.read(digest, REPORT_BYTES_MAX).await.unwrap_or_default()
            }
            (None, None) => result.stderr_raw.clone(),
        };
        Err(Status::data_loss(format!(
            "a worker has failed with code {}: {}",
            result.exit_code,
            String::from_utf8_lossy(&reason).trim()
        )))
    }
}
